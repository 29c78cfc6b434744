import Consensus
import Primitives

/// Thesis, chapter 4: two configurations must not be able to elect two leaders in one term, so every quorum
/// of one node's configuration must intersect every quorum of another's. A node that lacks a committed
/// membership change is exempt, because it cannot win an election. Checked when a node starts or changes its
/// configuration.
final class QuorumsIntersect: Invariant {
    static let name = "I29"
    static let summary = "Any two quorums that nodes could use at the same time have a node in common."
    let eventKinds: SimulationEventKinds = [.started, .turnEnded]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .started(let index): try check(index, observations)
        case .turnEnded(let index):
            let node = observations.nodes[index]
            if node.now.configurationIndex != node.before.configurationIndex {
                try check(index, observations)
            }
        default: break
        }
    }

    private func check(_ index: Int, _ observations: ClusterObservations) throws(Violation) {
        guard let source = observations.source, let own = source.configuration(of: index),
            holdsLastChange(observations.nodes[index], observations)
        else { return }
        for node in observations.nodes where node.isAlive && node.index != index {
            guard holdsLastChange(node, observations), let other = source.configuration(of: node.index),
                other != own
            else { continue }
            try require(
                Self.mustIntersect(own, other),
                "\(observations.nodes[index].name) uses configuration \(own) and \(node.name) uses "
                    + "configuration \(other): their quorums may be disjoint")
        }
    }

    private func holdsLastChange(_ node: NodeGhost, _ observations: ClusterObservations) -> Bool {
        let last = observations.configurations.last?.index ?? .zero
        // Test whether the node has the last committed membership change. Compare checksums rather than log
        // lengths, because the node may hold a former leader's entries at that index.
        return node.now.commit >= last
            || node.memory.chain(at: last) == observations.committedLog.chain(at: last)
    }

    /// Returns whether every quorum of `a` intersects every quorum of `b`, by trying all subsets of nodes.
    /// Above 16 nodes it compares only sizes, which suffices without a joint configuration.
    static func mustIntersect(_ a: Configuration, _ b: Configuration) -> Bool {
        let nodes = Configuration(voters: a.voters + a.outgoing, learners: b.voters + b.outgoing).members
        guard nodes.count <= 16 else { return mustIntersect(a.voters, b.voters) }
        for set in 0..<(1 << nodes.count) {
            let isInside = { (node: NodeID) in
                nodes.firstIndex(of: node).map { set >> $0 & 1 == 1 } ?? false
            }
            if a.quorum.isReached(by: isInside), b.quorum.isReached(by: { !isInside($0) }) { return false }
        }
        return true
    }

    private static func mustIntersect(_ a: [NodeID], _ b: [NodeID]) -> Bool {
        let common = a.filter { b.contains($0) }.count
        let fromA = max(0, Quorum.majority(of: a.count) - (a.count - common))
        let fromB = max(0, Quorum.majority(of: b.count) - (b.count - common))
        return fromA + fromB > common
    }
}
