package import Primitives

/// How well a running node makes progress.
package enum NodeHealth: Comparable, Sendable {
    case healthy
    /// Too slow to relieve another node. The gap to `degraded` keeps work from moving between similar nodes.
    case slow
    case degraded
}

/// Rates a node by the recent syncs of all its replicas, and by the delays of its main event loop.
package struct ProgressMonitor {
    package struct Totals {
        package var count: Int = 0
        package var duration: Instant.TimeAmount = .zero

        fileprivate func adding(_ other: Totals) -> Totals {
            Totals(count: count + other.count, duration: duration + other.duration)
        }
    }

    private struct Sample {
        var time: Instant = .zero
        var syncs: Totals = Totals()
        var delays: Totals = Totals()
    }

    private static let window: Instant.TimeAmount = .seconds(10)
    private static let recoveryTime: Instant.TimeAmount = .seconds(10)
    /// So many samples must have at least this mean sync time.
    private static let slowDisk: Totals = Totals(count: 3, duration: .milliseconds(100))
    private static let degradedDisk: Totals = Totals(count: 5, duration: .milliseconds(300))
    /// One long pause says nothing about the next minute, so the number of delays counts too.
    private static let slowProcess: Totals = Totals(count: 3, duration: .seconds(1))
    private static let starvedProcess: Totals = Totals(count: 8, duration: .seconds(4))
    private static let probeInterval: Instant.TimeAmount = .milliseconds(25)
    private static let probeDuration: Instant.TimeAmount = .seconds(1)

    private var current: Sample = Sample()
    private var samples: [Sample] = []
    private var cpuTime: Instant.TimeAmount = .zero
    private var probesUntil: Instant = .zero
    private var degradedUntil: Instant = .zero
    private var slowUntil: Instant = .zero
    package private(set) var health: NodeHealth = .healthy

    package init() {}

    /// An idle loop sleeps through most delays, so after one it wakes more often.
    package func deadline(at now: Instant) -> Instant {
        now < probesUntil ? now + Self.probeInterval : .never
    }

    package mutating func recordSync(_ duration: Instant.TimeAmount) {
        current.syncs = current.syncs.adding(Totals(count: 1, duration: duration))
    }

    package mutating func recordDelay(_ duration: Instant.TimeAmount, at now: Instant) {
        current.delays = current.delays.adding(Totals(count: 1, duration: duration))
        probesUntil = now + Self.probeDuration
    }

    package var hasDelaySinceSample: Bool { current.delays.count > 0 }

    /// Call this about once a second, with the process's total CPU time.
    package mutating func sample(at now: Instant, cpuTime total: Instant.TimeAmount) {
        // A loop that is late because it works would be as late on another node.
        let used: Instant.TimeAmount = total - exchange(&cpuTime, with: total)
        current.delays.duration = max(.zero, current.delays.duration - used)
        current.time = now
        samples.removeAll { now - $0.time >= Self.window }
        samples.append(exchange(&current, with: Sample()))
        if starvation != nil || syncs(reaching: Self.degradedDisk) != nil {
            degradedUntil = now + Self.recoveryTime
        }
        if delays(reaching: Self.slowProcess) != nil || slowSyncs != nil || areLastSyncsSlow {
            slowUntil = now + Self.recoveryTime
        }
        health = now < degradedUntil ? .degraded : now < slowUntil ? .slow : .healthy
    }

    /// The delays of the last ten seconds, if the process lacks CPU time.
    package var starvation: Totals? { delays(reaching: Self.starvedProcess) }
    /// The slow syncs of the last ten seconds, if the disk is slow.
    package var slowSyncs: Totals? { syncs(reaching: Self.slowDisk) }

    /// Earlier fast syncs must not hide this until an equally slow peer counts as degraded.
    private var areLastSyncsSlow: Bool {
        let last: [Totals] = samples.map(\.syncs).filter { $0.count > 0 }.suffix(Self.slowDisk.count)
        return last.count(where: { $0.duration >= Self.slowDisk.duration * $0.count }) == Self.slowDisk.count
    }

    private func delays(reaching limit: Totals) -> Totals? {
        let sum: Totals = samples.reduce(Totals()) { $0.adding($1.delays) }
        return sum.count >= limit.count && sum.duration >= limit.duration ? sum : nil
    }

    private func syncs(reaching limit: Totals) -> Totals? {
        let active: [Totals] = samples.map(\.syncs).filter { $0.count > 0 }
        let slow: [Totals] = active.filter { $0.duration >= limit.duration * $0.count }
        guard slow.count >= limit.count, slow.count * 2 > active.count else { return nil }
        return slow.reduce(Totals()) { $0.adding($1) }
    }
}
