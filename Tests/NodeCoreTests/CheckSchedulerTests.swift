import Primitives
import Replication
import Testing

@testable import Store

@Suite struct CheckSchedulerTests {
    private var scheduler = CheckScheduler(maxProbes: 4)

    private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

    /// Tracks a check with a period of 10 s.
    private mutating func track(
        _ version: UInt64, _ kind: CheckDefinition.Kind, _ status: HealthStatus, of id: String = "a",
        at seconds: Int = 0, isInherited: Bool = false
    ) {
        let check = HealthCheck {
            ($0.version, $0.status, $0.output, $0.definition.kind) = (version, status, "known", kind)
            ($0.definition.failureThreshold, $0.definition.deregisterAfter) = (2, 30_000)
        }
        scheduler.track(
            [check], of: InstanceKey(service: "s", id: id), at: time(seconds), isInherited: isInherited)
    }

    private mutating func verdicts(at seconds: Int, probing result: ProbeResult.Kind = .aborted) -> [String] {
        for due in scheduler.advance(to: time(seconds)) {
            scheduler.recordProbe(due.check.version, ProbeResult(result, ""))
        }
        return scheduler.takeVerdicts(limit: 10).map { $0.status?.word ?? "remove" }
    }

    @Test mutating func `a heartbeat restarts the TTL and withdraws a pending expiry`() {
        track(1, .ttl, .passing)
        scheduler.recordHeartbeat(1, at: time(5))
        #expect(verdicts(at: 14) == [])
        _ = scheduler.advance(to: time(15))
        #expect(scheduler.hasVerdicts)
        scheduler.recordHeartbeat(1, at: time(15))
        #expect(verdicts(at: 24) == [])
        #expect(verdicts(at: 25) == ["critical"])
    }

    @Test mutating func `a TTL and the time to deregistration may last 30 days`() {
        let month: Int = 30 * 86_400
        var check = HealthCheck()
        check.status = .passing
        check.definition.kind = .ttl
        check.definition.interval = Int64(month) * 1_000
        check.definition.deregisterAfter = Int64(month) * 1_000
        scheduler.track([check], of: InstanceKey(), at: time(0))
        #expect(verdicts(at: month - 1) == [] && verdicts(at: month) == ["critical"])
        check.status = .critical
        check.version += 1
        scheduler.track([check], of: InstanceKey(), at: time(month))
        #expect(verdicts(at: 2 * month - 1) == [] && verdicts(at: 2 * month) == ["remove"])
    }

    @Test mutating func `failures count on through a warning`() {
        var check = HealthCheck()
        check.status = .passing
        check.output = "known"
        check.definition.kind = .tcp
        check.definition.warningThreshold = 2
        check.definition.failureThreshold = 3
        scheduler.track([check], of: InstanceKey(), at: time(0))
        #expect(verdicts(at: 0, probing: .critical) == [])
        #expect(verdicts(at: 10, probing: .critical) == ["warning"])
        check.status = .warning
        check.version += 1
        scheduler.track([check], of: InstanceKey(), at: time(10))
        #expect(verdicts(at: 20, probing: .critical) == ["critical"])
    }

    @Test mutating func `a leader that may not probe a healthy instance neither fails nor removes it`() {
        track(1, .tcp, .passing)
        for seconds in stride(from: 0, to: 100, by: 10) {
            let due = scheduler.advance(to: time(seconds))
            scheduler.recordProbe(1, .blocked)
            #expect(due.count == 1 && !scheduler.hasVerdicts)
        }
    }

    @Test mutating func `a new leader without a history grants a whole TTL and a grace period`() {
        track(1, .ttl, .passing, at: 100, isInherited: true)
        #expect(verdicts(at: 111) == [])
        #expect(verdicts(at: 112) == ["critical"])
    }

    @Test mutating func `only failures in a row reach the threshold`() {
        track(1, .http, .passing)
        for (round, result) in [ProbeResult.Kind.critical, .passing, .critical, .aborted].enumerated() {
            #expect(verdicts(at: 10 * round, probing: result) == [])
        }
        #expect(verdicts(at: 40, probing: .critical) == ["critical"])
    }

    @Test mutating func `an instance is removed after it was critical without a break`() {
        track(1, .ttl, .critical)
        track(2, .ttl, .passing, at: 5)
        track(3, .ttl, .critical, at: 10)
        #expect(verdicts(at: 39) == [])
        #expect(verdicts(at: 40) == ["remove"])
    }

    @Test mutating func `a new registration of a critical check restarts the time to its removal`() {
        track(1, .ttl, .critical)
        track(2, .ttl, .critical, at: 20)
        #expect(verdicts(at: 49) == [])
        #expect(verdicts(at: 50) == ["remove"])
    }

    @Test mutating func `a probed instance is removed only after a confirmed failure`() {
        track(1, .tcp, .critical)
        #expect(verdicts(at: 30, probing: .aborted) == [])
        #expect(verdicts(at: 40, probing: .unreachable) == [])
        #expect(verdicts(at: 50, probing: .critical) == ["remove"])
    }

    @Test mutating func `a repeated registration keeps the count of probes`() {
        track(1, .http, .passing)
        #expect(verdicts(at: 0, probing: .critical) == [])
        track(2, .http, .passing, at: 5)
        #expect(verdicts(at: 10, probing: .critical) == ["critical"])
    }

    @Test mutating func `critical targets that hang leave room for the others`() {
        for version: UInt64 in 1...5 { track(version, .tcp, .critical, of: "\(version)") }
        #expect(scheduler.advance(to: time(0)).count == 2)
        #expect(scheduler.deadline == time(30) && scheduler.oldestProbe == time(0))
        track(9, .tcp, .passing, at: 1)
        #expect(scheduler.advance(to: time(1)).map(\.check.version) == [9])
    }

    @Test mutating func `timers survive the cleanup of replaced checks`() {
        track(1, .ttl, .passing, of: "kept")
        for version: UInt64 in 2...200 { track(version, .ttl, .passing, at: 5) }
        #expect(verdicts(at: 10) == ["critical"])
    }
}
