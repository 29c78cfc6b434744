import Primitives
import Testing

@testable import Simulator

@Suite struct LifecycleTests {
    private let old = HistoryStamp(id: HistoryID(1), since: LogIndex(3))
    private let restored = HistoryStamp(origin: 5, id: HistoryID(2), since: LogIndex(9))
    private var ledger = HistoryLedger()

    @Test(arguments: UInt64(1)...4) func `a lifecycle seed passes and reproduces the same run`(seed: UInt64) {
        let (first, second) = (LifecycleSimulation(seed: seed).run(), LifecycleSimulation(seed: seed).run())
        #expect(first.violation == nil && first.statistics.completed > 0)
        #expect(first.hash == second.hash)
    }

    @Test func `a large run reports the situations that never occurred`() {
        var statistics = Statistics()
        for situation in LifecycleSituation.allCases where situation != .join {
            statistics.count(situation.rawValue)
        }
        #expect(LifecycleSituation.missing(in: statistics).isEmpty)
        statistics.runs = LifecycleSituation.runsForCoverage
        #expect(LifecycleSituation.missing(in: statistics) == [.join])
    }

    private mutating func state(
        _ stamp: HistoryStamp, digest: UInt64, command: UInt64? = nil, earlier: HistoryStamp = HistoryStamp()
    ) -> String? {
        ledger.checkState(
            stamp, at: LogIndex(20), digest: digest, command: command, earlier: earlier, of: "n1")?
            .invariant
    }

    @Test mutating func `mixed cluster histories are violations`() {
        let found = [
            state(old, digest: 1, command: 7), state(old, digest: 1, command: 7, earlier: old),
            state(restored, digest: 2, command: 7), state(restored, digest: 2, earlier: old),
            state(old, digest: 3), state(HistoryStamp(origin: 6, id: old.id, since: old.since), digest: 1),
        ]
        #expect(found == [nil, nil, "H1", "H1", "H2", "H3"])
    }

    @Test mutating func `repeated, decreasing and oversized fencing tokens are violations`() {
        let unrelated = HistoryStamp(id: HistoryID(3), since: LogIndex(3))
        let before = [old, unrelated].map { ledger.checkNumber(10, .fencingToken, in: $0) }
        #expect(before == [nil, nil])
        ledger.recordRestore(of: old, as: restored)
        ledger.recordProposal(of: HistoryID(2), in: HistoryStamp(origin: 5))
        let values: [UInt64] = [10, 9, 1 << 53, 11]
        let after = values.map { ledger.checkNumber($0, .fencingToken, in: restored)?.invariant }
        #expect(after == ["N1", "N2", "N3", nil])
    }
}
