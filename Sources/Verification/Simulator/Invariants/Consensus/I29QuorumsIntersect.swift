import Consensus
import Primitives

/// Thesis, chapter 4: majorities of different configurations must not be able to elect two leaders in one
/// term. So every quorum of one node's configuration must intersect every quorum of another's. Nodes that
/// lack a committed change are exempt, because each of their quorums contains a node that has the change and
/// will not vote for them. Checked when a node starts or changes its configuration.
final class QuorumsIntersect: Invariant {
    static let name = "I29"
    static let promise = "Any two quorums that nodes could use at the same time have a node in common."
    let facts: FactKinds = [.started, .turned]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .started(let place): try check(place, chronicle)
        case .turned(let place):
            let node = chronicle.nodes[place]
            if node.now.configurationIndex != node.before.configurationIndex { try check(place, chronicle) }
        default: break
        }
    }

    private func check(_ place: Int, _ chronicle: Chronicle) throws(Violation) {
        guard let source = chronicle.source, let own = source.configuration(of: place),
            holdsLastChange(chronicle.nodes[place], chronicle)
        else { return }
        for node in chronicle.nodes where node.isAlive && node.index != place {
            guard holdsLastChange(node, chronicle), let other = source.configuration(of: node.index),
                other != own
            else { continue }
            try demand(
                Self.mustIntersect(own, other),
                "\(chronicle.nodes[place].name) uses \(own) and \(node.name) uses \(other): their "
                    + "quorums may be disjoint")
        }
    }

    private func holdsLastChange(_ node: NodeGhost, _ chronicle: Chronicle) -> Bool {
        let last = chronicle.configurations.last?.index ?? .zero
        // An entry from a former leader may occupy the same index or a later one.
        return node.now.commit >= last || node.memory.chain(at: last) == chronicle.ledger.chain(at: last)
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
