import Consensus
import Primitives

/// Thesis 3.10: during a leadership transfer "the prior leader stops accepting new client requests", so that
/// the target can catch up.
final class TransferBlocksWrites: Invariant {
    static let name = "transfer"
    static let summary = "A leader appends nothing to its log during a leadership transfer."
    let eventKinds: SimulationEventKinds = [.turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .turnEnded(let index) = event else { return }
        let (old, new) = (observations.nodes[index].before, observations.nodes[index].now)
        guard let target = new.transferTarget, target == old.transferTarget, new.role == .leader,
            old.role == .leader, new.term == old.term
        else { return }
        try require(
            new.last == old.last,
            """
            \(observations.nodes[index].name) appended entries up to \(new.last) while transferring \
            leadership to \(target)
            """
        )
    }
}

/// Thesis 6.2: "a leader in Raft steps down if an election timeout elapses without a successful round of
/// heartbeats to a majority of its cluster". One extra heartbeat interval is allowed, because the leader
/// tests its quorum only at heartbeats. Checked on every eighth event loop iteration of a leader.
final class LeadersCheckQuorum: Invariant {
    static let name = "quorum"
    static let summary = "A leader that has not heard from a quorum for an election timeout steps down."
    let eventKinds: SimulationEventKinds = [.turnEnded]
    private var turns = 0

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .turnEnded(let index) = event else { return }
        let node = observations.nodes[index]
        guard node.now.role == .leader, node.before.role == .leader, node.before.term == node.now.term else {
            return
        }
        turns += 1
        guard turns % 8 == 0, let source = observations.source, let since = source.leadingSince(of: index),
            let members = source.configuration(of: index)
        else { return }
        let options = source.queues(of: index).options
        let timeout = options.electionTimeout.upperBound + options.heartbeatInterval
        let peers = source.peers(of: index)
        let isHeard = members.quorum.isReached { voter in
            if voter == node.id { return true }
            guard let peer = peers.first(where: { $0.id == voter }) else { return false }
            return node.clock - (peer.lastContact ?? since) <= timeout
        }
        try require(
            isHeard,
            "\(node.name) leads in term \(node.now.term) but has not heard from a quorum for "
                + "\(timeout.milliseconds) ms")
    }
}
