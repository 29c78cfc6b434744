import NodeServices
import Store

/// Decides whether a replica's revision history is compacted before its own bounds require it.
struct HistoryBudget {
    /// Compacting less than this frees no disk space worth a checkpoint.
    private static let minDiskBytes: Int = 64 << 10

    let replica: ResourceUsage
    /// The usage of all shards of the replica's namespace on this node.
    let namespace: ResourceUsage

    /// Whether compaction helps while the disks are full.
    var fillsDisk: Bool { replica.history > max(Self.minDiskBytes, replica.state / 8) }

    /// Returns whether compaction helps while memory is low.
    func fillsMemory(limit: Int, namespaces: Int) -> Bool {
        exceedsShare(of: limit / 64 / max(1, namespaces))
    }

    /// Returns whether the shards together exceed the default bound. A bound that a user has set applies to
    /// each shard.
    func exceeds(maxBytes: Int) -> Bool {
        namespace.replicas > 1 && maxBytes == Store.Limits().historyBytes && exceedsShare(of: maxBytes)
    }

    private func exceedsShare(of bytes: Int) -> Bool {
        namespace.history > bytes && replica.history * namespace.replicas > bytes
    }
}
