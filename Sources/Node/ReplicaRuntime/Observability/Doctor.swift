// The observations that a node keeps in order to answer `parley doctor`.
package import API
package import Diagnostics
package import Messaging
package import Primitives
package import Replication
package import Store

/// The recent observations that `parley doctor` evaluates.
///
/// Only the node loop uses it. It is a class because storing its fields inline would make the loop slow to
/// compile.
package final class Doctor {
    /// A queue that has not shrunk since `since`.
    private struct QueueGrowth {
        var since: Instant
        var first, last: Int
    }

    /// The maximum number of queues that are monitored.
    package static let queues = 256
    private static let pause = Instant.TimeAmount.seconds(1)
    /// The maximum number of leader changes that are kept.
    private static let maxLeaderChanges = 64

    /// The peers whose DNS lookups are slow or failing.
    package var lookups: [NodeID: DNSStats] = [:]
    /// Set while this node runs health checks.
    package var healthChecks: HealthCheckStats?
    /// This node's diagnosis, cached briefly.
    package var diagnosis: (found: NodeFindings, until: Instant)?

    package var progress: ProgressMonitor = ProgressMonitor()
    /// When the next sample is due.
    package private(set) var nextSample = Instant.zero
    package private(set) var leaderChanges: [Instant] = []
    package private(set) var leaderlessSince: Instant?
    package private(set) var pause: (length: Instant.TimeAmount, ended: Instant)?
    package private(set) var watchersBehindSince: Instant?
    private var lastTerm: Term?
    /// The most recent round-trip times to each peer.
    private var roundTrips: [NodeID: [Instant.TimeAmount]] = [:]
    package private(set) var fastestRoundTrips: [NodeID: Instant.TimeAmount] = [:]
    private var refusedConnections: UInt64 = 0
    private var growth: [String: QueueGrowth] = [:]
    private var syncs = SlidingWindow(SyncTotals())
    private var rejections = SlidingWindow([String: Int]())
    private var auditLosses: SlidingWindow<Int> = SlidingWindow(0)
    private var totalAuditLosses: UInt64 = 0

    /// Totals of log syncs.
    struct SyncTotals {
        var count = 0, slow = 0, duration = Instant.TimeAmount.zero
    }

    /// Records a log sync and its duration.
    package func recordSync(_ duration: Instant.TimeAmount, at now: Instant) {
        progress.recordSync(duration)
        syncs.add(at: now) { sums in
            sums.count += 1
            if duration >= DiskStats.slow { sums.slow += 1 }
            sums.duration = sums.duration + duration
        }
    }

    /// Records that a client request was rejected.
    package func recordRejection(_ code: ProblemCode, count: Int = 1, at now: Instant) {
        guard Self.reportedCodes.contains(code) else { return }
        rejections.add(at: now) { $0[code.name, default: 0] += count }
    }

    /// The error codes that indicate a problem with the cluster or with authentication. All other codes mean
    /// that the request itself was wrong.
    private static let reportedCodes: Set<ProblemCode> = [
        .unauthenticated, .permissionDenied, .unprovenPeer, .certificateNeeded, .encryptionNeeded, .localOnly,
        .rateLimited, .queueFull, .tooManyWatchers, .tooManyWaiters, .noLeader, .noQuorum, .tooStale,
        .overloaded, .storageFull, .memoryFull, .quotaExceeded, .outcomeUnknown,
    ]

    /// Records that a leader is known for a term.
    func recordLeader(in term: Term, at now: Instant) {
        if let lastTerm, lastTerm != term { leaderChanges.append(now) }
        if leaderChanges.count > Self.maxLeaderChanges { leaderChanges.removeFirst() }
        lastTerm = term
    }

    /// Records an event loop delay. ``pause`` is the longest of the last minute.
    package func recordDelay(by length: Instant.TimeAmount, at now: Instant) {
        if let pause, now - pause.ended <= .seconds(60), pause.length >= length { return }
        pause = (length, now)
    }

    /// Records the round-trip time of each member's last probe.
    package func record(_ view: MembershipView) {
        for member in view.members {
            guard let trip = member.roundTrip, roundTrips[member.id]?.last != trip else { continue }
            roundTrips[member.id] = (roundTrips[member.id] ?? []).suffix(3) + [trip]
            fastestRoundTrips[member.id] = min(trip, fastestRoundTrips[member.id] ?? trip)
        }
        guard roundTrips.count > view.members.count else { return }
        for removed in Set(roundTrips.keys).subtracting(view.members.map(\.id)) {
            roundTrips[removed] = nil
            fastestRoundTrips[removed] = nil
        }
    }

    /// Returns the minimum of the last four round-trip times to a peer, which filters out scheduling delays;
    /// nil with fewer than four samples.
    package func roundTrip(to peer: NodeID) -> Instant.TimeAmount? {
        roundTrips[peer].flatMap { $0.count == 4 ? $0.min() : nil }
    }

    /// Records the result of a peer's DNS lookup.
    package func record(_ name: DNSStats, of peer: NodeID) { lookups[peer] = name.isHealthy ? nil : name }

    /// Samples the conditions that only become visible over time.
    package func sample(
        at now: Instant, hasLeader: Bool, watchersBehind: Int, refusedConnections: UInt64,
        queues: @autoclosure () -> [Queue]
    ) {
        nextSample = now + Self.pause
        leaderlessSince = hasLeader ? nil : leaderlessSince ?? now
        watchersBehindSince = watchersBehind > 0 ? watchersBehindSince ?? now : nil
        if refusedConnections > self.refusedConnections {
            let count = Int(refusedConnections - self.refusedConnections)
            rejections.add(at: now) { $0["too_many_connections", default: 0] += count }
            self.refusedConnections = refusedConnections
        }
        var growth: [String: QueueGrowth] = [:]
        for queue in queues() where queue.count > 0 {
            let known = self.growth[queue.name].flatMap { $0.last <= queue.count ? $0 : nil }
            growth[queue.name] = QueueGrowth(
                since: known?.since ?? now, first: known?.first ?? queue.count, last: queue.count)
        }
        self.growth = growth
    }

    package func recordAuditLosses(total: UInt64, at now: Instant) {
        let count: Int = Int(total - exchange(&totalAuditLosses, with: total))
        auditLosses.add(at: now) { $0 += count }
    }

    package func recentAuditLosses(at now: Instant) -> Int { auditLosses.sums(at: now).reduce(0, +) }

    /// Returns how much a queue has grown without shrinking, and over what period.
    package func growth(of queue: String, at now: Instant) -> (count: Int, span: Instant.TimeAmount)? {
        growth[queue].map { ($0.last - $0.first, now - $0.since) }
    }

    /// The syncs of the last minute, unless its many fast ones would hide that the disk has become slow.
    func recentSyncs(at now: Instant) -> SyncTotals {
        if let slow = progress.slowSyncs {
            return SyncTotals(count: slow.count, slow: slow.count, duration: slow.duration)
        }
        return syncs.sums(at: now).reduce(into: SyncTotals()) { all, sums in
            all.count += sums.count
            all.slow += sums.slow
            all.duration = all.duration + sums.duration
        }
    }

    /// The rejections of the last minute, by error code.
    package func recentRejections(at now: Instant) -> [String: Int] {
        rejections.sums(at: now).reduce(into: [:]) { $0.merge($1, uniquingKeysWith: +) }
    }
}

/// Totals over a sliding window of 30 to 60 seconds, kept as two halves.
struct SlidingWindow<Sums> {
    private static var half: Instant.TimeAmount { .seconds(30) }

    private let empty: Sums
    private var older, newer: Sums
    private var began = Instant.zero

    init(_ empty: Sums) { (self.empty, older, newer) = (empty, empty, empty) }

    mutating func add(at now: Instant, _ change: (inout Sums) -> Void) {
        rotate(at: now)
        change(&newer)
    }

    /// Returns the totals of both halves of the window.
    mutating func sums(at now: Instant) -> [Sums] {
        rotate(at: now)
        return [older, newer]
    }

    private mutating func rotate(at now: Instant) {
        guard now - began >= Self.half else { return }
        older = now - began < Self.half * 2 ? newer : empty
        (newer, began) = (empty, now)
    }
}

/// One node's findings.
package struct NodeFindings {
    /// Findings about the node itself.
    package var local: [Finding]
    /// Findings about the replicated state, each with the permission required to see it.
    package var shared: [(need: RequiredPermission, findings: [Finding])]

    package init(local: [Finding], shared: [(need: RequiredPermission, findings: [Finding])]) {
        self.local = local
        self.shared = shared
    }
}
