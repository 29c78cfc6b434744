import Platform
import Primitives
import Store

/// Numbers the writes that this process relays to each shard.
struct WriteSessions {
    private static let minPruneCount: Int = 1_024

    private var next: [ShardID: WriteStamp] = [:]
    private var pruneCount: Int = minPruneCount

    /// `liveShards` is called rarely, to forget the shards that were deleted.
    mutating func stamp(for shard: ShardID, liveShards: () -> Set<ShardID>) -> WriteStamp {
        if next.count >= pruneCount {
            let live: Set<ShardID> = liveShards()
            next = next.filter { live.contains($0.key) }
            pruneCount = max(Self.minPruneCount, 2 * next.count)
        }
        let stamp: WriteStamp = next[shard] ?? WriteStamp(session: Entropy.seed(), sequence: 0)
        next[shard] = WriteStamp(session: stamp.session, sequence: stamp.sequence + 1)
        return stamp
    }
}
