import Consensus
import Primitives
import Store

/// After an outage, clients get a grace period in which to renew. It binds the leader that ends the outage,
/// and all later leaders once it is in the log.
final class OutagesGrantGrace: Invariant {
    static let name: String = "I71"
    static let summary: String =
        "After three election timeouts without a leader, no lease expires before its grace period has passed."
    let eventKinds: SimulationEventKinds = [
        .firstCommitted, .turnEnded, .receivedLog, .receivedHeartbeat,
    ]

    /// When a ready leader last ran.
    private var lastLed: Instant?
    /// When each node last received a leader's message. One that the network has delayed hides an outage.
    private var lastHeard: [Int: Instant] = [:]
    /// The latest outage's end, and the term of the leader that ended it.
    private var recovery: (at: Instant, term: Term)?
    /// The grace periods in the log, by timer number.
    private var granted: [UInt64: TimedSpan] = [:]
    private var leases: [Lease] = []
    private var minOutage: Instant.TimeAmount?

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .received(let index, let message):
            switch message.body {
            case .append, .heartbeat, .installSnapshot: lastHeard[index] = observations.time
            default: break
            }
        case .turnEnded(let index) where observations.nodes[index].now.isReady:
            minOutage = minOutage ?? observations.maxElectionTimeout(of: index) * 3
            if let lastLed, let minOutage,
                observations.time - max(lastLed, lastHeard[index] ?? lastLed) > minOutage
            {
                recovery = (observations.time, observations.nodes[index].now.term)
            }
            lastLed = observations.time
        case .firstCommitted(_, let from, let upTo):
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, _, ghost throws(Violation) in
                try check(ghost, EntryTime(index: index, createdAt: observations.committed(index)?.createdAt))
                leases = ghost.leases
            }
        default: break
        }
    }

    private func check(_ ghost: CoordinationGhost, _ now: EntryTime) throws(Violation) {
        if ghost.grantsGrace {
            for case .armed(let number, let milliseconds) in ghost.notifications {
                granted[number] = TimedSpan(since: now.createdAt, milliseconds: milliseconds)
            }
        }
        for case .disarmed(let number) in ghost.notifications {
            let grace: TimedSpan? = granted.removeValue(forKey: number)
            guard case .coordinate(.timers(.fire(let term, let fired))) = ghost.command.operation,
                fired.contains(number)
            else { continue }
            if let grace { try require(grace, elapsedAt: now, "the grace period of timer \(number)") }
            guard let recovery, recovery.term == term, let createdAt = now.createdAt,
                createdAt >= recovery.at,
                let lease = leases.first(where: { $0.timer == number })
            else { continue }
            let milliseconds: Int64 = min(lease.settings.timeToLive, GrantGrace.maxMilliseconds)
            try require(
                TimedSpan(since: recovery.at, milliseconds: milliseconds), elapsedAt: now,
                "the grace period of lease \(lease.id)")
        }
    }
}

extension ClusterObservations {
    /// Returns the upper bound of a running node's election timeout.
    func maxElectionTimeout(of index: Int) -> Instant.TimeAmount {
        (source?.queues(of: index) ?? QueueSizes()).options.electionTimeout.upperBound
    }
}
