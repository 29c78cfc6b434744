package import Primitives
package import Store

/// A check whose target must be probed now.
package struct DueProbe {
    package let check: HealthCheck
    /// For a loopback target, the names and addresses of the instance's machine; otherwise empty.
    let machine: [String]
    /// The node whose probe succeeded last. Asking it first saves a timeout and keeps the status steady.
    let preferredNode: NodeID?
}

/// The leader's view of the health checks: when TTLs expire, which probes are due, and which verdicts follow.
/// A new leader continues the periods in its ``CheckHistory``. Checks are identified by version.
package struct CheckScheduler {
    /// The extra time that clients get to reach a new leader.
    package static let grace = Instant.TimeAmount.seconds(2)

    private struct Entry {
        let instance: InstanceKey
        let check: HealthCheck
        /// When the TTL expires, or the next probe is due.
        var due: Instant
        /// When the TTL or the deregistration period began.
        var start: Instant
        var removal: Instant?
        /// The number of probes in a row that were better (positive) or worse (negative) than the status.
        var streak = 0
        var machine: [String] = []
        var preferredNode: NodeID?
        /// Whether the last probe showed that the target is down. An active check's removal waits for that.
        var hasFailed: Bool = false
        var isRemovalDue: Bool = false

        var interval: Instant.TimeAmount { .milliseconds(Int(check.definition.interval)) }
        var hasPeriod: Bool { check.status == .critical ? removal != nil : !check.definition.isActive }
    }

    /// The probes that wait and that run. Critical checks have their own lane, so that hung targets can't
    /// delay the others for long.
    private struct Lane {
        var waiting = TimerHeap<UInt64>()
        var running: Set<UInt64> = []
    }

    private var entries: [UInt64: Entry] = [:]
    private var versions: [InstanceKey: [UInt64]] = [:]
    /// A heartbeat only moves `Entry.due`. The timer follows when it fires.
    private var expiries = TimerHeap<UInt64>()
    private var removals = TimerHeap<UInt64>()
    private var lanes = [Lane(), Lane()]
    private var verdicts: [UInt64: CheckVerdict] = [:]
    private let probesPerLane: Int
    /// The checks whose periods have begun since the last report.
    private var unreported: [UInt64] = []
    /// The rest of the current round, which lists every check for the voters that have missed a report.
    private var round: ArraySlice<UInt64> = []

    package init(maxProbes: Int) { probesPerLane = max(1, maxProbes / 2) }

    package var isEmpty: Bool { entries.isEmpty }
    package var hasVerdicts: Bool { !verdicts.isEmpty }

    package var deadline: Instant {
        lanes.reduce(min(expiries.next, removals.next)) {
            $1.running.count < probesPerLane ? min($0, $1.waiting.next) : $0
        }
    }

    /// When the probe that has waited longest was due.
    package var oldestProbe: Instant { min(lanes[0].waiting.next, lanes[1].waiting.next) }

    /// Follows the current checks of an instance. `isInherited` means that they predate this scheduler.
    package mutating func track(
        _ checks: [HealthCheck], of instance: InstanceKey, hostAddress: String = "", at now: Instant,
        isInherited: Bool = false, history: CheckHistory? = nil
    ) {
        let old = (versions[instance] ?? []).compactMap { entries[$0] }
        let checks = checks.filter { $0.definition.kind != .manual }
        for entry in old where !checks.contains(where: { $0.version == entry.check.version }) {
            (entries[entry.check.version], verdicts[entry.check.version]) = (nil, nil)
        }
        versions[instance] = checks.isEmpty ? nil : checks.map(\.version)
        for check in checks where entries[check.version] == nil {
            let previous = old.first { $0.check.id == check.id && $0.check.definition == check.definition }
            let start = now + (isInherited ? Self.delay(ofInherited: check, at: now) : .zero)
            let known: Instant? = history?.start(of: check.version)
            func end(after period: Instant.TimeAmount) -> Instant {
                guard let known, let history else { return start + period }
                // Clients get time to reach this leader, but a series of leaders must not add it up.
                return max(known + period, min(now, known + period + history.maxGap)) + Self.grace
            }
            var entry = Entry(
                instance: instance, check: check, due: previous?.due ?? start, start: known ?? now)
            // Failures keep counting after the warning that they have caused.
            if let previous,
                previous.check.status == check.status || previous.hasFailed && check.status == .warning
            {
                entry.streak = previous.streak
            }
            entry.preferredNode = previous?.preferredNode
            entry.hasFailed = previous?.hasFailed ?? false
            if check.definition.isActive,
                CheckTarget.isLoopback(CheckTarget.Parts(of: check.definition).address)
            {
                entry.machine = [instance.node, hostAddress].filter { !$0.isEmpty }
            }
            if !check.definition.isActive { entry.due = end(after: entry.interval) }
            if check.status == .critical, check.definition.deregisterAfter > 0 {
                entry.removal = end(after: .milliseconds(Int(check.definition.deregisterAfter)))
            }
            if entry.hasPeriod { unreported.append(check.version) }
            insert(entry)
        }
        expiries.dropStale(entries)
        removals.dropStale(entries)
        for index in lanes.indices { lanes[index].waiting.dropStale(entries) }
    }

    /// Spreads the first probes, so that a new leader does not send them all at once. The order varies,
    /// or a series of short terms would never reach the last ones.
    private static func delay(ofInherited check: HealthCheck, at now: Instant) -> Instant.TimeAmount {
        guard check.definition.isActive else { return grace }
        let offset: UInt64 = check.version &* 7_919 &+ UInt64(clamping: (now - .zero).milliseconds)
        return .milliseconds(Int(offset % UInt64(min(check.definition.interval, 10_000))))
    }

    private mutating func insert(_ entry: Entry) {
        let (version, definition) = (entry.check.version, entry.check.definition)
        entries[version] = entry
        if definition.isActive {
            lanes[entry.check.status == .critical ? 1 : 0].waiting.insert(version, at: entry.due)
        } else if entry.check.status != .critical {
            expiries.insert(version, at: entry.due)
        }
        if let removal = entry.removal { removals.insert(version, at: removal) }
    }

    /// Restarts a TTL, and withdraws an expiry that has not been taken yet.
    package mutating func recordHeartbeat(_ version: UInt64, at time: Instant) {
        guard let entry = entries[version], !entry.check.definition.isActive, entry.check.status != .critical,
            time > entry.start
        else { return }
        let due: Instant = max(entry.due, time + entry.interval)
        entries[version]?.start = time
        entries[version]?.due = due
        unreported.append(version)
        if verdicts.removeValue(forKey: version) != nil { expiries.insert(version, at: due) }
    }

    package var hasUnreported: Bool { !unreported.isEmpty }
    package var isInRound: Bool { !round.isEmpty }

    package mutating func beginRound() { round = entries.filter(\.value.hasPeriod).keys.sorted()[...] }

    /// Returns the next report without its term and number. `continuesRound` adds a part of the round.
    package mutating func takeReport(continuesRound: Bool, at now: Instant) -> CheckReport {
        var listed: [UInt64] = unreported.suffix(CheckReport.maxAges)
        unreported.removeLast(listed.count)
        var report: CheckReport = CheckReport()
        if continuesRound {
            listed += round.prefix(CheckReport.maxAges)
            round = round.dropFirst(CheckReport.maxAges)
            report.endsRound = round.isEmpty
        }
        report.ages = listed.compactMap { version in
            entries[version].map { CheckReport.Age(of: version, since: $0.start, at: now) }
        }
        return report
    }

    /// Ends a round of probes, in which `node` was asked last.
    package mutating func recordProbe(_ version: UInt64, _ result: ProbeResult, by node: NodeID? = nil) {
        guard let lane = lanes.firstIndex(where: { $0.running.contains(version) }) else { return }
        lanes[lane].running.remove(version)
        guard let entry = entries[version] else { return }
        lanes[lane].waiting.insert(version, at: entry.due)
        let check = entry.check
        let status: HealthStatus? = result.status(replacing: check.status)
        let hasFailed: Bool = status == .critical && result.kind != .unreachable
        entries[version]?.hasFailed = hasFailed
        entries[version]?.preferredNode = result.isSuccess ? node : nil
        guard let status else { return }
        if hasFailed, entry.isRemovalDue, verdicts[version] == nil { return decide(entry, nil, "") }
        let streak =
            status == check.status
            ? 0 : status < check.status ? max(0, entry.streak) + 1 : min(0, entry.streak) - 1
        entries[version]?.streak = streak
        // A check that starts critical and stays so would otherwise never show why.
        let isUnexplained = streak == 0 && status != .passing && check.output.isEmpty
        if streak >= check.definition.successThreshold || -streak >= check.definition.failureThreshold
            || isUnexplained
        {
            decide(entry, status, result.output)
        } else if check.status == .passing, streak < 0, -streak == check.definition.warningThreshold {
            decide(entry, .warning, result.output)
        }
    }

    /// Fires the timers, and returns the checks to probe now.
    package mutating func advance(to now: Instant) -> [DueProbe] {
        while let version = expiries.takeDue(at: now) {
            guard let entry = entries[version] else { continue }
            if entry.due > now {
                expiries.insert(version, at: entry.due)
            } else {
                decide(entry, .critical, "TTL expired")
            }
        }
        while let version = removals.takeDue(at: now) {
            // A pending verdict leads to a new version, which has its own timer.
            guard let entry = entries[version], verdicts[version] == nil else { continue }
            entries[version]?.isRemovalDue = true
            if entry.hasFailed || !entry.check.definition.isActive { decide(entry, nil, "") }
        }
        var due: [DueProbe] = []
        for index in lanes.indices {
            while lanes[index].running.count < probesPerLane,
                let version = lanes[index].waiting.takeDue(at: now)
            {
                guard let entry = entries[version] else { continue }
                entries[version]?.due = now + entry.interval
                lanes[index].running.insert(version)
                due.append(
                    DueProbe(check: entry.check, machine: entry.machine, preferredNode: entry.preferredNode))
            }
        }
        return due
    }

    private mutating func decide(_ entry: Entry, _ status: HealthStatus?, _ output: String) {
        verdicts[entry.check.version] = CheckVerdict {
            ($0.instance, $0.version) = (entry.instance, entry.check.version)
            ($0.status, $0.output) = (status, output)
        }
    }

    /// Removes and returns verdicts. A caller that fails to commit them must start a new scheduler.
    package mutating func takeVerdicts(limit: Int) -> [CheckVerdict] {
        verdicts.keys.sorted().prefix(limit).compactMap { verdicts.removeValue(forKey: $0) }
    }
}

extension ProbeResult {
    /// Returns the status that the result speaks for; nil if it says nothing about the target.
    fileprivate func status(replacing current: HealthStatus) -> HealthStatus? {
        switch kind {
        case .passing: .passing
        case .warning: .warning
        case .critical, .unreachable: .critical
        // A change of the allowed networks must not fail healthy instances.
        case .blocked: current == .critical ? .critical : nil
        case .aborted: nil
        }
    }
}

extension TimerHeap<UInt64> {
    fileprivate var next: Instant { first?.at ?? .never }

    fileprivate mutating func takeDue(at now: Instant) -> UInt64? {
        guard let first, first.at <= now else { return nil }
        removeFirst()
        return first.id
    }

    /// Drops the timers of replaced checks once they are the majority.
    fileprivate mutating func dropStale(_ live: [UInt64: some Any]) {
        guard count > 2 * live.count + 64 else { return }
        let kept = entries.filter { live[$0.id] != nil }
        self = TimerHeap()
        for timer in kept { insert(timer.id, at: timer.at) }
    }
}
