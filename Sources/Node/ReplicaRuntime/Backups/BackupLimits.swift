/// Limits the full backups and the downloads of all stores of one replica together.
///
/// Each of them holds a copy of a state, which takes more memory the longer the store is written.
final class BackupLimits {
    static let maxDownloads: Int = 64
    private static let maxCopies: Int = 8
    /// A larger shard is copied alone.
    private static let maxCopiedBytes: Int = 256 << 20

    var downloadCount: Int = 0
    private var copies: [ShardStay: Int] = [:]
    /// The shards that were refused, in that order.
    private var waiting: [(shard: ShardStay, bytes: Int)] = []

    /// Returns false if the shard must wait until ``endCopy(of:)`` names it.
    func beginCopy(of shard: ShardStay, bytes: Int) -> Bool {
        let position: Int = waiting.firstIndex { $0.shard == shard } ?? waiting.count
        if position == waiting.count { waiting.append((shard, bytes)) }
        // A shard that was named may no longer ask, so an idle replica admits any.
        guard copies.isEmpty || position < admissibleCount else { return false }
        waiting.remove(at: position)
        copies[shard] = bytes
        return true
    }

    /// Returns the shards that may begin now.
    func endCopy(of shard: ShardStay) -> [ShardStay] {
        copies[shard] = nil
        return waiting.prefix(admissibleCount).map(\.shard)
    }

    func stopWaiting(_ shard: ShardStay) { waiting.removeAll { $0.shard == shard } }

    /// How many of the waiting shards fit beside the running copies.
    private var admissibleCount: Int {
        var count: Int = 0
        var bytes: Int = copies.values.reduce(0, +)
        for next in waiting.prefix(max(0, Self.maxCopies - copies.count)) {
            bytes += next.bytes
            guard bytes <= Self.maxCopiedBytes || copies.count + count == 0 else { break }
            count += 1
        }
        return count
    }
}
