import Consensus
import Primitives

/// Thesis, figure 3.1: matchIndex is the "index of highest log entry known to be replicated on server", which
/// "increases monotonically". Checked after every append response.
final class ProgressIsTrue: Invariant {
    static let name = "I15"
    static let promise =
        "A follower's match index is durable on that follower, never decreases within a term, and is "
        + "below its next index."
    let facts: FactKinds = [.receivedLog, .turned]
    private var answered: Int?
    private var known: [Int: (term: Term, matches: [NodeID: LogIndex])] = [:]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .received(let place, let message):
            if case .appendResponse = message.body { answered = place }
        case .turned(let place):
            guard answered == place else { return }
            answered = nil
            let node = chronicle.nodes[place]
            guard node.now.role == .leader, let source = chronicle.source else { return }
            if known[place]?.term != node.now.term { known[place] = (node.now.term, [:]) }
            for peer in source.peers(of: place) { try check(peer, of: node, chronicle) }
        default: break
        }
    }

    private func check(_ peer: PeerView, of node: NodeGhost, _ chronicle: Chronicle) throws(Violation) {
        var old = known[node.index]?.matches.updateValue(peer.match, forKey: peer.id) ?? .zero
        // A follower that lost its disk, or that just started and cannot rule that out, reports it and
        // receives the log again.
        let hasJoined = chronicle.configurations.first?.configuration.contains(peer.id) == false
        if let follower = chronicle.node(peer.id), follower.hasForgotten || follower.life > 1 || hasJoined {
            old = min(old, peer.match)
        }
        try demand(
            peer.match >= old,
            "\(node.name) lowered the match index of \(peer.id) from \(old) to \(peer.match)")
        try demand(
            peer.next > peer.match,
            "\(node.name) has a next index for \(peer.id) that is not above its match index: \(peer)")
        // A follower in a later term may have truncated the entries, and one with a faulty disk may have lost
        // them. An acknowledgement from before a disk loss may arrive late, and counts while the follower
        // abstains.
        guard peer.match > old, let follower = chronicle.node(peer.id), !follower.isInjured,
            follower.now.term == node.now.term
        else { return }
        try demand(
            follower.holds(peer.match, of: node.memory) || peer.match <= node.memory.base.index,
            "\(node.name) has match index \(peer.match) for \(follower.name), whose log is durable "
                + "only up to \(follower.disk.log.last)")
    }
}
