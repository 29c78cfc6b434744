import Consensus
import Primitives

/// Thesis 3.4: "A candidate wins an election if it receives votes from a majority of the servers in the full
/// cluster for the same term". Figure 3.1 requires those votes to be durable.
final class ElectedByVoters: Invariant {
    static let name = "I7"
    static let summary =
        "A leader is elected by the durable votes of a quorum of its latest configuration, and is a "
        + "voter unless an uncommitted change removed it. Learners never campaign."
    let eventKinds: SimulationEventKinds = [.elected, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .elected(let index):
            let node = observations.nodes[index]
            guard let members = observations.source?.configuration(of: index) else { return }
            try require(
                isVoter(node, members, observations),
                "\(node.name) was elected but is not a voter in \(members)"
            )
            let isReached = members.quorum.isReached { voter in
                observations.node(voter)?.disk.votes[node.now.term] == node.id
            }
            try require(
                isReached, "\(node.name) is elected in term \(node.now.term) without a quorum of \(members)")
        case .turnEnded(let index):
            let node = observations.nodes[index]
            guard node.now.role == .candidate || node.now.role == .preCandidate,
                node.before.role == .follower,
                let members = observations.source?.configuration(of: index)
            else { return }
            try require(
                isVoter(node, members, observations),
                "\(node.name) campaigned but is not a voter in \(members)")
        default: break
        }
    }

    private func isVoter(_ node: NodeGhost, _ members: Configuration, _ observations: ClusterObservations)
        -> Bool
    {
        if members.isVoter(node.id) { return true }
        // Thesis 4.2.2: a removed node may still campaign until its removal is committed, because the cluster
        // may need it as leader.
        let last = observations.configurations.last { $0.index <= node.now.commit }
        return node.now.configurationIndex > node.now.commit
            && last?.configuration.isVoter(node.id) == true
    }
}
