import Consensus
import Primitives
import Replication
import Store

/// An ordinary leader change does not keep a dead client's lease alive.
///
/// A node is *steady* if it has applied the newest committed entry at short intervals for a while, so that it
/// has no reason to suspect an outage. When it is elected, its deadlines are recorded, and they must not move
/// later while it leads and stays steady. I38 bounds the deadlines in all other cases.
final class LeaderChangesExtendNothing: Invariant {
    static let name: String = "I72"
    static let summary: String = "A leader that was elected without an outage extends no lease."
    let eventKinds: SimulationEventKinds = [.started, .elected, .firstCommitted, .applied]

    /// The number of a new leader's commits that are checked. A grace period would begin with the first ones.
    private static let checkedCommits: Int = 8

    private struct Streak {
        var since: Instant
        let timeout: Instant.TimeAmount
        var last: Instant
        var deadlines: [(lease: Lease, deadline: Instant)] = []
        var term: Term = .zero
        var appliedAtElection: LogIndex = .zero
        var checksLeft: Int = 0
    }

    private var streaks: [Int: Streak] = [:]
    private var commit: LogIndex = .zero
    /// The entries that granted a grace period.
    private var graces: [LogPosition] = []

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .started(let index): streaks[index] = nil
        case .firstCommitted(_, let from, let upTo):
            commit = upTo
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, _, ghost throws(Violation) in
                guard ghost.grantsGrace, let term = observations.committedLog.term(at: index) else { return }
                graces.append(LogPosition(index: index, term: term))
            }
        case .elected(let index): recordDeadlines(of: observations.nodes[index], observations)
        case .applied(let index): try check(observations.nodes[index], observations)
        default: break
        }
    }

    private func recordDeadlines(of node: NodeGhost, _ observations: ClusterObservations) {
        guard var streak = streaks[node.index], streak.last - streak.since > streak.timeout * 2,
            let keyspace = observations.source?.keyspace(of: node.index),
            let timers = observations.source?.timers(of: node.index)
        else { return }
        streak.deadlines = keyspace.leases(limit: .max).compactMap { lease in
            timers.deadline(of: lease.timer).map { (lease, $0) }
        }
        streak.appliedAtElection = node.before.applied
        streak.term = node.now.term
        streak.checksLeft = Self.checkedCommits
        streaks[node.index] = streak
    }

    private func check(_ node: NodeGhost, _ observations: ClusterObservations) throws(Violation) {
        guard node.now.applied == commit else { return }
        let now: Instant = observations.time
        // A leader steps down after a whole timeout, so a shorter gap is certainly no loss of quorum.
        guard var streak = streaks[node.index], (now - streak.last) * 5 < streak.timeout * 4 else {
            streaks[node.index] = Streak(
                since: now, timeout: observations.maxElectionTimeout(of: node.index), last: now)
            return
        }
        streak.last = now
        // A leader that is elected again may have lost its quorum in between.
        if node.now.role == .leader { streak.since = now }
        defer { streaks[node.index] = streak }
        guard streak.checksLeft > 0, node.now.role == .leader, node.now.term == streak.term,
            let timers = observations.source?.timers(of: node.index)
        else { return }
        streak.checksLeft -= 1
        // An earlier leader's grace period may take effect only now.
        if graces.contains(where: { $0.index > streak.appliedAtElection && $0.term < streak.term }) { return }
        for (lease, deadline) in streak.deadlines {
            guard let left = timers.timeLeft(on: lease.timer, at: deadline) else { continue }
            try require(
                left == .zero,
                "\(node.name) has extended lease \(lease.id) by \(left.milliseconds) ms without an outage")
        }
    }
}
