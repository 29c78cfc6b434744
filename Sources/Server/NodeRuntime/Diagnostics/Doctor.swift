// The observations that a node keeps in order to answer `parley doctor`.
import API
import Diagnostics
import Gossip
import Platform
import Primitives
import Store

/// Recent observations, and the health query to the peers that is in progress.
///
/// Only the node loop uses it. It is a class for the same reason as ``DatagramTransport``.
final class Doctor {
    /// A queue that has not shrunk since `since`.
    private struct Growth {
        var since: Instant
        var first, last: Int
    }

    /// The maximum number of queues that are monitored.
    static let queues = 256
    private static let pause = Instant.Span.seconds(1)
    /// The maximum number of leader changes that are kept.
    private static let mostChanges = 64

    /// The peers whose DNS lookups are slow or failing.
    var names: [NodeID: NameFigures] = [:]
    /// This node's diagnosis, cached briefly.
    var diagnosis: (found: Diagnosis, until: Instant)?

    /// When the next sample is due.
    private(set) var nextLook = Instant.zero
    private(set) var leaderChanges: [Instant] = []
    private(set) var leaderlessSince: Instant?
    private(set) var pause: (length: Instant.Span, ended: Instant)?
    private(set) var watchersBehindSince: Instant?
    private var lastTerm: Term?
    /// The most recent round-trip times to each peer.
    private var trips: [NodeID: [Instant.Span]] = [:]
    private var refusedConnections: UInt64 = 0
    private var growth: [String: Growth] = [:]
    private var syncs = Recent(SyncSums())
    private var refusals = Recent([String: Int]())

    /// Totals of log syncs.
    struct SyncSums {
        var count = 0, slow = 0, took = Instant.Span.zero
    }

    /// Records a log sync and its duration.
    func synced(_ took: Instant.Span, at now: Instant) {
        syncs.add(at: now) { sums in
            sums.count += 1
            if took >= DiskFigures.slow { sums.slow += 1 }
            sums.took = sums.took + took
        }
    }

    /// Records that a client request was rejected.
    func refused(_ code: ProblemCode, at now: Instant) {
        guard Self.obstacles.contains(code) else { return }
        refusals.add(at: now) { $0[code.name, default: 0] += 1 }
    }

    /// The rejections that point to the cluster's state or to authentication. All other codes mean that the
    /// request itself was wrong.
    private static let obstacles: Set<ProblemCode> = [
        .unauthenticated, .permissionDenied, .unprovenPeer, .certificateNeeded, .encryptionNeeded,
        .rateLimited, .queueFull, .tooManyWatchers, .tooManyWaiters, .noLeader, .noQuorum, .tooStale,
        .overloaded, .storageFull, .memoryFull, .quotaExceeded, .outcomeUnknown,
    ]

    /// Records that a leader is known for a term.
    func led(in term: Term, at now: Instant) {
        if let lastTerm, lastTerm != term { leaderChanges.append(now) }
        if leaderChanges.count > Self.mostChanges { leaderChanges.removeFirst() }
        lastTerm = term
    }

    /// Records an event loop delay. The longest delay within a minute is kept, because shorter ones follow it
    /// on a busy machine.
    func wasLate(by length: Instant.Span, at now: Instant) {
        if let pause, now - pause.ended <= .seconds(60), pause.length >= length { return }
        pause = (length, now)
    }

    /// Records the round-trip time of each member's last probe.
    func note(_ view: MembershipView) {
        for member in view.members {
            guard let trip = member.roundTrip, trips[member.id]?.last != trip else { continue }
            trips[member.id] = (trips[member.id] ?? []).suffix(3) + [trip]
        }
    }

    /// Returns the minimum of the last four round-trip times, since some are delayed on a busy machine.
    func roundTrip(to peer: NodeID) -> Instant.Span? {
        trips[peer].flatMap { $0.count == 4 ? $0.min() : nil }
    }

    /// Records the result of a peer's DNS lookup.
    func note(_ name: NameFigures, of peer: NodeID) { names[peer] = name.isWell ? nil : name }

    /// Samples the conditions that only become visible over time.
    func look(
        at now: Instant, hasLeader: Bool, watchersBehind: Int, refusedConnections: UInt64,
        queues: @autoclosure () -> [Queue]
    ) {
        nextLook = now + Self.pause
        leaderlessSince = hasLeader ? nil : leaderlessSince ?? now
        watchersBehindSince = watchersBehind > 0 ? watchersBehindSince ?? now : nil
        if refusedConnections > self.refusedConnections {
            let count = Int(refusedConnections - self.refusedConnections)
            refusals.add(at: now) { $0["too_many_connections", default: 0] += count }
            self.refusedConnections = refusedConnections
        }
        var growth: [String: Growth] = [:]
        for queue in queues() where queue.count > 0 {
            let known = self.growth[queue.name].flatMap { $0.last <= queue.count ? $0 : nil }
            growth[queue.name] = Growth(
                since: known?.since ?? now, first: known?.first ?? queue.count, last: queue.count)
        }
        self.growth = growth
    }

    /// Returns how much a queue has grown without shrinking, and over what period.
    func growth(of queue: String, at now: Instant) -> (count: Int, span: Instant.Span)? {
        growth[queue].map { ($0.last - $0.first, now - $0.since) }
    }

    /// The syncs of the last minute.
    func lastSyncs(at now: Instant) -> SyncSums {
        syncs.sums(at: now).reduce(into: SyncSums()) { all, sums in
            all.count += sums.count
            all.slow += sums.slow
            all.took = all.took + sums.took
        }
    }

    /// The rejections of the last minute, by error code.
    func lastRefusals(at now: Instant) -> [String: Int] {
        refusals.sums(at: now).reduce(into: [:]) { $0.merge($1, uniquingKeysWith: +) }
    }
}

/// Totals over a sliding window of 30 to 60 seconds, kept as two halves.
struct Recent<Sums> {
    private static var half: Instant.Span { .seconds(30) }

    private let nothing: Sums
    private var older, newer: Sums
    private var began = Instant.zero

    init(_ nothing: Sums) { (self.nothing, older, newer) = (nothing, nothing, nothing) }

    mutating func add(at now: Instant, _ change: (inout Sums) -> Void) {
        turn(at: now)
        change(&newer)
    }

    /// Returns the totals of both halves.
    mutating func sums(at now: Instant) -> [Sums] {
        turn(at: now)
        return [older, newer]
    }

    private mutating func turn(at now: Instant) {
        guard now - began >= Self.half else { return }
        older = now - began < Self.half * 2 ? newer : nothing
        (newer, began) = (nothing, now)
    }
}

/// One node's findings.
struct Diagnosis {
    /// Findings about the node itself.
    var own: [Finding]
    /// Findings about the replicated state, each with the permission required to see it.
    var shared: [(need: Need, findings: [Finding])]
}

/// A health query to all peers, and the clients that wait for its result.
struct Consultation {
    /// The maximum wait for the peers, chosen so that clients get a response within two seconds.
    static let patience = Instant.Span.milliseconds(1_300)

    var askers: [(handle: RequestHandle, traits: RequestTraits)] = []
    /// The peers that have not responded yet, by request number.
    var open: [UInt64: NodeID] = [:]
    var answers: [NodeID: (answer: MemberFigures.Answer, report: Report?)] = [:]
    let deadline: Instant
}
