import Primitives
import Replication
import Testing

@testable import Store

@Suite struct CheckHistoryTests {
    private var leader = CheckScheduler(maxProbes: 4)
    private var history = CheckHistory(maxGap: .seconds(3))
    private var check = HealthCheck {
        ($0.version, $0.status) = (1, .passing)
        ($0.definition.interval, $0.definition.deregisterAfter) = (10_000, 20_000)
    }

    private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

    /// Sends one report each second, whose number follows from the time.
    @discardableResult private mutating func report(
        _ seconds: ClosedRange<Int>, term: UInt64 = 1, skipping: Int = 0
    )
        -> [CheckReport.Age]?
    {
        var reply: [CheckReport.Age]?
        for second in seconds {
            var report = leader.takeReport(continuesRound: leader.isInRound, at: time(second))
            (report.term, report.sequence) = (Term(term), UInt64(second + 1 + skipping))
            reply = history.record(report, at: time(second))
        }
        return reply
    }

    private mutating func takeOver(at seconds: Int) {
        leader = CheckScheduler(maxProbes: 4)
        leader.track([check], of: InstanceKey(), at: time(seconds), isInherited: true, history: history)
    }

    private mutating func verdictTime() -> Int? {
        for second in 0...60 {
            _ = leader.advance(to: time(second))
            if leader.hasVerdicts { return second }
        }
        return nil
    }

    @Test(arguments: [HealthStatus.passing, .critical])
    mutating func `a new leader continues a period`(status: HealthStatus) {
        check.status = status
        leader.track([check], of: InstanceKey(), at: time(0))
        report(0...1)
        leader.recordHeartbeat(1, at: time(2))
        report(2...5)
        takeOver(at: 6)
        #expect(verdictTime() == (status == .passing ? 14 : 22))
    }

    @Test mutating func `a series of leaders delays the end only once`() {
        leader.track([check], of: InstanceKey(), at: time(0))
        for second in 0..<30 {
            report(second...second, term: UInt64(second + 1))
            takeOver(at: second + 1)
        }
        #expect(verdictTime() == 15)
    }

    @Test(arguments: [true, false])
    mutating func `a lost report or an outage starts the period again, until a round has listed it`(
        isOutage: Bool
    ) {
        leader.track([check], of: InstanceKey(), at: time(0))
        report(0...1)
        #expect((isOutage ? report(5...5, skipping: -3) : report(2...2, skipping: 1)) == [])
        var (old, listed) = (leader, history)
        takeOver(at: 6)
        #expect(verdictTime() == 18)
        old.beginRound()
        listed.record(old.takeReport(continuesRound: true, at: time(6)), at: time(6))
        history = listed
        takeOver(at: 6)
        #expect(verdictTime() == 12)
    }

    @Test mutating func `a voter tells a new leader of a heartbeat that it has missed`() throws {
        leader.track([check], of: InstanceKey(), at: time(0))
        report(0...6)
        let behind = history
        leader.recordHeartbeat(1, at: time(7))
        report(7...7)
        let current = exchange(&history, with: behind)
        takeOver(at: 8)
        history = current
        let reply = report(8...8, term: 2)
        for age in try #require(reply) { leader.recordHeartbeat(age.version, at: age.start(at: time(8))) }
        #expect(verdictTime() == 17)
    }
}
