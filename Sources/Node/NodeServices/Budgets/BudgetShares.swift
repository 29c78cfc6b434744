package import Primitives

/// Divides the budgets that must be equal on all replicas of a group, such as those of the replicated caches.
///
/// `default` keeps half. The namespaces on a node share the other half equally, whatever their shard count.
package struct BudgetShares {
    /// The number of replicas, by node and namespace.
    private var replicas: [NodeID: [String: Int]] = [:]

    package init() {}

    package mutating func addGroup(of namespace: String, on nodes: [NodeID]) {
        for node in nodes { replicas[node, default: [:]][namespace, default: 0] += 1 }
    }

    package var rootDivisor: Int { replicas.isEmpty ? 1 : 2 }

    /// Returns the divisor of a group, which is that of its most crowded node.
    package func divisor(of namespace: String, on nodes: [NodeID]) -> Int {
        nodes.compactMap { replicas[$0] }.reduce(rootDivisor) { divisor, hosted in
            // Rounded up, so that few new namespaces make every group commit a new budget.
            var parts: Int = 1
            while parts < hosted.count { parts *= 2 }
            return max(divisor, rootDivisor * parts * hosted[namespace, default: 1])
        }
    }
}
