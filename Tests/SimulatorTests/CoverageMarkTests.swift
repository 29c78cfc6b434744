import Consensus
import Primitives
import Replication
import Testing

@testable import Simulator

/// Coverage mark counting.
struct CoverageMarkTests {
    @Test func `there are at least 110 coverage marks, each with a unique summary`() {
        #expect(CoverageMark.allCases.count >= 110)
        for mark in CoverageMark.allCases { #expect(!mark.summary.isEmpty, "\(mark)") }
        #expect(Set(CoverageMark.allCases.map(\.summary)).count == CoverageMark.allCases.count)
    }

    @Test func `coverage counts of several runs and processes are merged`() throws {
        let (one, two) = (CoverageCounts(), CoverageCounts())
        one.hit(.voteDeniedStaleLog)
        one.hit(.voteDeniedStaleLog)
        two.hit(.voteDeniedStaleLog)
        two.hit(.logCut, if: true)
        two.hit(.spaceShort, if: false)
        var sum = one.counts
        sum.merge(two.counts)
        #expect(sum[.voteDeniedStaleLog] == 3 && sum.runs[CoverageMark.voteDeniedStaleLog.rawValue] == 2)
        #expect(sum[.logCut] == 1 && sum[.spaceShort] == 0 && sum.total == 2)
        #expect(CoverageTotals(text: sum.text) == sum)
        #expect(CoverageTotals(text: "") == nil && CoverageTotals(text: "0 1") == nil)
        #expect(
            CoverageTotals(text: sum.text + " 9999:1:1") == nil
                && CoverageTotals(text: sum.text + " 1:x:1") == nil)
        let missing = sum.missing(fewerThan: 2, in: .std)
        #expect(!missing.contains(.voteDeniedStaleLog) && missing.contains(.logCut))
        let report = sum.report(for: .std)
        #expect(
            report[1].contains("voteDeniedStaleLog") && report.contains { $0.contains("never  spaceShort") })
    }

    @Test func `a missed coverage mark is a shortfall only after enough runs`() throws {
        let book = CoverageCounts()
        for mark in CoverageMark.allCases where mark != .oneTerm { book.hit(mark) }
        func counts(_ times: Int) -> CoverageTotals {
            guard times > 0 else { return CoverageTotals() }
            let half = counts(times / 2)
            var all = half
            all.merge(half)
            if times % 2 == 1 { all.merge(book.counts) }
            return all
        }
        var sum = counts(1_999)
        #expect(sum.shortfall(in: .std).isEmpty)
        sum.merge(book.counts)
        #expect(sum.shortfall(in: .std) == [.oneTerm])
        let other = CoverageCounts()
        for _ in 0..<9 { other.hit(.oneTerm) }
        sum.merge(other.counts)
        #expect(sum.shortfall(in: .std).isEmpty)
        sum.merge(counts(8_000))
        #expect(sum.shortfall(in: .std) == [.oneTerm])
        sum.merge(other.counts)
        #expect(sum.shortfall(in: .std).isEmpty)
    }

    private func book(_ make: (CoverageCounts) -> any SimulationEventListener, _ body: (Scene) throws -> Void)
        throws
        -> CoverageCounts
    {
        let book = CoverageCounts()
        try body(try Scene(make(book)))
        return book
    }

    @Test func `elections hit their coverage marks`() throws {
        let seen = try book(ElectionCoverage.init) { scene in
            try scene.elect(0, term: 1)
            let request = message(
                1, 2, 2, .voteRequest(VoteRequest(last: .origin, isPreVote: false, isTransfer: false)))
            try scene.turn(2, inputs: [.received(2, request)])
            let rejection = message(2, 1, 1, .voteResponse(VoteResponse(granted: false, isPreVote: false)))
            try scene.turn(2, entries: [entry(1, 1)])
            try scene.turn(2, term: 2, outputs: [.sent(2, rejection)])
            try scene.elect(0, term: 5)
        }
        #expect(seen[.voteRequestIgnored] == 1)
        #expect(seen[.voteDeniedStaleLog] == 1)
        #expect(
            seen[.allVotedForOne] == 2 && seen[.leaderElectedAgain] == 1 && seen[.termsWithoutLeader] == 1)
        #expect(seen[.termSkipped] > 0 && seen[.checkQuorumStepDown] == 0)
    }

    @Test func `log truncations hit their coverage marks`() throws {
        let seen = try book(LogCoverage.init) { scene in
            try scene.elect(0, term: 1)
            try scene.turn(1, entries: [entry(1, 1), entry(2, 1), entry(3, 1)])
            try scene.sync(1)
            try scene.turn(1, entries: [entry(4, 1)])
            try scene.turn(1, entries: [put(1, 2, request: 1), put(2, 2, request: 2)])
        }
        #expect(seen[.conflictTruncatedMany] == 1 && seen[.conflictTruncatedOne] == 0)
        #expect(seen[.truncatedDurable] == 1 && seen[.truncatedBeforeDurable] == 1)
        #expect(seen[.truncatedAfterRestart] == 0 && seen[.followerShortened] == 1)
    }

    @Test func `a whole-cluster outage and recovery hit their coverage marks`() throws {
        let seen = try book(ClusterCoverage.init) { scene in
            try scene.elect(0, term: 1)
            for index in 0..<3 { try scene.observations.recordDeath(scene.node(index), .power) }
            for index in 0..<3 {
                var state = scene.node(index).now
                state.role = .follower
                try scene.observations.recordStart(scene.node(index), state, log: scene.node(index).memory)
            }
            try scene.elect(1, term: 2)
        }
        #expect(seen[.wholeClusterDown] == 1 && seen[.wholeClusterBack] == 1 && seen[.majorityDown] == 1)
        #expect(seen[.leaderDied] == 1 && seen[.crashSoonAfterStart] == 3)
    }
}
