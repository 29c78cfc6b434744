package import Primitives

/// The replica that should lead each group, so that the leaders are spread over the nodes. Every node derives
/// the same from the catalogue, and a new group changes nothing for the earlier ones.
package struct PreferredLeaders {
    private var replicas: [GroupID: NodeID] = [:]

    package init(_ catalogue: [Namespace] = [], isInZone: (NodeID, String) -> Bool = { _, _ in true }) {
        var totals: [NodeID: Int] = [:]
        // One namespace may have all the load, so its own shards count first.
        var shards: [String: [NodeID: Int]] = [:]
        for namespace in catalogue.sorted(by: { $0.group < $1.group }) {
            let name: String = namespace.baseName
            let candidates: [ReplicaAssignment] = namespace.desiredReplicas.sorted { $0.node < $1.node }
            let first: Int = Int(namespace.group.rawValue % UInt64(max(1, candidates.count)))
            func load(_ replica: ReplicaAssignment) -> (Int, Int, Int) {
                (
                    isInZone(replica.node, namespace.leaderZone) ? 0 : 1, shards[name]?[replica.node] ?? 0,
                    totals[replica.node] ?? 0
                )
            }
            let rotated: ArraySlice<ReplicaAssignment> = candidates[first...] + candidates[..<first]
            guard let leader = rotated.min(by: { load($0) < load($1) }) else { continue }
            replicas[namespace.group] = leader.id
            totals[leader.node, default: 0] += 1
            shards[name, default: [:]][leader.node, default: 0] += 1
        }
    }

    package subscript(group: GroupID) -> NodeID? { replicas[group] }
}
