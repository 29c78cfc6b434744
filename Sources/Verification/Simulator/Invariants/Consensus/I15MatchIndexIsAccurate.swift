import Consensus
import Primitives

/// Thesis, figure 3.1: matchIndex is the "index of highest log entry known to be replicated on server", which
/// "increases monotonically". Checked after every append response.
final class MatchIndexIsAccurate: Invariant {
    static let name = "I15"
    static let summary =
        "A follower has the log on disk up to its match index. The match index never decreases within "
        + "a term, and is below the follower's next index."
    let eventKinds: SimulationEventKinds = [.receivedLog, .turnEnded]
    private var responded: Int?
    private var known: [Int: (term: Term, matches: [NodeID: LogIndex])] = [:]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .received(let index, let message):
            if case .appendResponse = message.body { responded = index }
        case .turnEnded(let index):
            guard responded == index else { return }
            responded = nil
            let node = observations.nodes[index]
            guard node.now.role == .leader, let source = observations.source else { return }
            if known[index]?.term != node.now.term { known[index] = (node.now.term, [:]) }
            for peer in source.peers(of: index) { try check(peer, of: node, observations) }
        default: break
        }
    }

    private func check(_ peer: PeerView, of node: NodeGhost, _ observations: ClusterObservations)
        throws(Violation)
    {
        var old = known[node.index]?.matches.updateValue(peer.match, forKey: peer.id) ?? .zero
        // The match index may drop if the follower lost its disk, or has just started and cannot rule that
        // out. The follower then asks the leader to send the log again.
        let hasJoined = observations.configurations.first?.configuration.contains(peer.id) == false
        if let follower = observations.node(peer.id),
            follower.hasLostState || follower.incarnation > 1 || hasJoined
        {
            old = min(old, peer.match)
        }
        try require(
            peer.match >= old,
            "\(node.name) lowered the match index of \(peer.id) from \(old) to \(peer.match)")
        try require(
            peer.next > peer.match,
            "\(node.name) has a next index for \(peer.id) that is not above its match index: \(peer)")
        // Check that the follower holds the matched entries. Skip a follower in a later term (it may have
        // truncated them) or with a faulty disk (it may have lost them). An acknowledgement sent before a
        // disk loss stays valid while the follower abstains from voting.
        guard peer.match > old, let follower = observations.node(peer.id), !follower.hasSilentDiskFault,
            follower.now.term == node.now.term
        else { return }
        try require(
            follower.holds(peer.match, of: node.memory) || peer.match <= node.memory.base.index,
            "\(node.name) has match index \(peer.match) for \(follower.name), whose log is durable "
                + "only up to \(follower.disk.log.last)")
    }
}
