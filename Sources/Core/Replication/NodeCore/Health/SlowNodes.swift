package import Primitives

/// The nodes that report a ``NodeHealth`` other than `healthy`.
package struct SlowNodes {
    package let all: Set<NodeID>
    package let degraded: Set<NodeID>

    package init(slow: Set<NodeID> = [], degraded: Set<NodeID> = []) {
        all = slow.union(degraded)
        self.degraded = degraded
    }

    /// Returns the degraded nodes whose peers do better. If half of a group is slow, the cause is probably
    /// its load, which would follow a replica to any node.
    package func outliers(groups: @autoclosure () -> [[NodeID]], memberCount: Int) -> Set<NodeID> {
        guard !degraded.isEmpty, all.count * 2 < memberCount else { return [] }
        let loaded: [[NodeID]] = groups().filter {
            $0.count > 1 && $0.count(where: all.contains) * 2 >= $0.count
        }
        return degraded.subtracting(loaded.joined())
    }
}
