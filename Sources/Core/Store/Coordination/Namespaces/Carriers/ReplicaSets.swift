import Primitives

/// Divides nodes into disjoint replica sets, each as well spread over the zones as a single group would be.
/// The state machine uses it, so it is deterministic.
struct ReplicaSets {
    typealias Candidate = ReplicaPlacer.Candidate

    private let group: Namespace
    private let nodes: [Candidate]
    /// The defects of the best set. No other may have more.
    private var standard: (Int, Int) = (0, 0)

    /// The sets have the replica count and the leader zone of `group`.
    init(for group: Namespace, among nodes: [Candidate]) {
        self.group = group
        self.nodes = nodes
        standard = defects(of: best(from: nodes, byLoad: false))
    }

    /// The number of sets. It does not depend on the load, so that adding a carrier does not change it.
    var count: Int { divide(nodes, into: Sharding.counts.upperBound, byLoad: false).count }

    /// Returns at most `limit` sets of the free nodes, and prefers those with few replicas.
    func choose(_ limit: Int, from free: [Candidate]) -> [[ClusterMember]] {
        divide(free, into: limit, byLoad: true).map { $0.map(\.member).sorted { $0.id < $1.id } }
    }

    private func divide(_ nodes: [Candidate], into limit: Int, byLoad: Bool) -> [[Candidate]] {
        var free: [Candidate] = nodes
        var sets: [[Candidate]] = []
        while sets.count < limit, free.count >= max(1, group.replicaCount) {
            let set: [Candidate] = best(from: free, byLoad: byLoad)
            guard defects(of: set) <= standard else { break }
            sets.append(set)
            free.removeAll { node in set.contains { $0.id == node.id } }
        }
        return sets
    }

    /// Takes nodes from the largest zones first, so that the small ones last for the most sets.
    private func best(from free: [Candidate], byLoad: Bool) -> [Candidate] {
        var sizes: [Int: Int] = [:]
        for domain in free.lazy.flatMap(\.domains) { sizes[domain, default: 0] += 1 }
        func size(_ domain: Int?) -> Int { domain.flatMap { sizes[$0] } ?? 1 }
        var set: [Candidate] = []
        while set.count < group.replicaCount {
            let lacksLeader: Bool = !set.contains(where: mayLead)
            var best: (rank: (Int, Int, Int, Int, Int, Int), node: Candidate)?
            for node in free where !set.contains(where: { $0.id == node.id }) {
                let rank: (Int, Int, Int, Int, Int, Int) = (
                    lacksLeader && !mayLead(node) ? 1 : 0, ReplicaPlacer.overlap(of: node, with: set),
                    byLoad && !node.hasSpareRoom(forReplica: 0) ? 1 : 0, -size(node.domains.first),
                    -size(node.domains.last), byLoad ? node.load : 0
                )
                if best.map({ rank < $0.rank }) ?? true { best = (rank, node) }
            }
            guard let best else { break }
            set.append(best.node)
            for domain in best.node.domains { sizes[domain, default: 0] -= 1 }
        }
        return set
    }

    private func mayLead(_ node: Candidate) -> Bool {
        group.leaderZone.isEmpty || NodeReport.isZone(node.zone, within: group.leaderZone)
    }

    private func defects(of set: [Candidate]) -> (Int, Int) {
        (
            set.contains(where: mayLead) ? 0 : 1,
            set.reduce(0) { $0 + ReplicaPlacer.overlap(of: $1, with: set) }
        )
    }
}
