// What a node keeps in mind so that it can tell what is wrong when it is asked.
import API
import Diagnostics
import Gossip
import Platform
import Primitives
import Store

/// What was noted lately, and the question to the others that is under way.
///
/// An object of the node loop's, and of nobody else, like ``Datagrams``.
final class Doctor {
    /// A queue that has grown since, without ever getting shorter.
    private struct Growth {
        var since: Instant
        var first, last: Int
    }

    /// So many queues are looked at.
    static let queues = 256
    private static let pause = Instant.Span.seconds(1)
    /// So many changes of leader are remembered.
    private static let mostChanges = 64

    /// How the peers' names are found, where that is slow or in vain.
    var names: [NodeID: NameFigures] = [:]
    /// What this node has found out, which is good for a moment.
    var diagnosis: (found: Diagnosis, until: Instant)?

    /// When to look again.
    private(set) var nextLook = Instant.zero
    private(set) var leaderChanges: [Instant] = []
    private(set) var leaderlessSince: Instant?
    private(set) var pause: (length: Instant.Span, ended: Instant)?
    private(set) var watchersBehindSince: Instant?
    private var lastTerm: Term?
    /// The last round trips to each peer.
    private var trips: [NodeID: [Instant.Span]] = [:]
    private var refusedConnections: UInt64 = 0
    private var growth: [String: Growth] = [:]
    private var syncs = Recent(SyncSums())
    private var refusals = Recent([String: Int]())

    /// Syncs of the log.
    struct SyncSums {
        var count = 0, slow = 0, took = Instant.Span.zero
    }

    /// The log was synced.
    func synced(_ took: Instant.Span, at now: Instant) {
        syncs.add(at: now) { sums in
            sums.count += 1
            if took >= DiskFigures.slow { sums.slow += 1 }
            sums.took = sums.took + took
        }
    }

    /// A client got nothing for this reason.
    func refused(_ code: ProblemCode, at now: Instant) {
        guard Self.obstacles.contains(code) else { return }
        refusals.add(at: now) { $0[code.name, default: 0] += 1 }
    }

    /// What clients are refused for by the state of the cluster, or because nobody knows them. All else says
    /// what is wrong with their request.
    private static let obstacles: Set<ProblemCode> = [
        .unauthenticated, .permissionDenied, .unprovenPeer, .certificateNeeded, .encryptionNeeded,
        .rateLimited, .queueFull, .tooManyWatchers, .tooManyWaiters, .noLeader, .noQuorum, .tooStale,
        .overloaded, .storageFull, .memoryFull, .quotaExceeded, .outcomeUnknown,
    ]

    /// A node leads in a term.
    func led(in term: Term, at now: Instant) {
        if let lastTerm, lastTerm != term { leaderChanges.append(now) }
        if leaderChanges.count > Self.mostChanges { leaderChanges.removeFirst() }
        lastTerm = term
    }

    /// The node turned so much too late to what was due. The longest time within a minute counts, since
    /// short ones follow on a busy machine.
    func wasLate(by length: Instant.Span, at now: Instant) {
        if let pause, now - pause.ended <= .seconds(60), pause.length >= length { return }
        pause = (length, now)
    }

    /// Notes how long the last probe of each took.
    func note(_ view: MembershipView) {
        for member in view.members {
            guard let trip = member.roundTrip, trips[member.id]?.last != trip else { continue }
            trips[member.id] = (trips[member.id] ?? []).suffix(3) + [trip]
        }
    }

    /// The least of the last four round trips: on a busy machine some are late.
    func roundTrip(to peer: NodeID) -> Instant.Span? {
        trips[peer].flatMap { $0.count == 4 ? $0.min() : nil }
    }

    /// How a peer's name was looked up.
    func note(_ name: NameFigures, of peer: NodeID) { names[peer] = name.isWell ? nil : name }

    /// Looks at what only shows over time.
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

    /// By how much a queue has grown without getting shorter, and for how long.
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

    /// The refusals of the last minute, by their codes.
    func lastRefusals(at now: Instant) -> [String: Int] {
        refusals.sums(at: now).reduce(into: [:]) { $0.merge($1, uniquingKeysWith: +) }
    }
}

/// What happened within the last minute, or the last half of it.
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

    /// Both halves.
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

/// What one node has found out.
struct Diagnosis {
    /// About itself.
    var own: [Finding]
    /// About what all nodes hold alike, each with the right that one needs to see it.
    var shared: [(need: Need, findings: [Finding])]
}

/// The question to all others how they are, and who waits for what comes of it.
struct Consultation {
    /// For so long nobody is waited for: who asks is to be answered within two seconds.
    static let patience = Instant.Span.milliseconds(1_300)

    var askers: [(handle: RequestHandle, traits: RequestTraits)] = []
    /// Who has not answered yet, by the numbers of the questions.
    var open: [UInt64: NodeID] = [:]
    var answers: [NodeID: (answer: MemberFigures.Answer, report: Report?)] = [:]
    let deadline: Instant
}
