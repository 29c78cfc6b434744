/// The thresholds of free disk space for one replica. Sizes are in bytes.
package struct DiskBudget: Sendable {
    /// How hard the node's replicas work to free space.
    package enum Level: Comparable, Sendable {
        case ample
        /// Logs use small segments, and are compacted early.
        case low
        /// In addition, only the newest checkpoint is kept.
        case critical
    }

    /// The space that stays free for deletions and renewals.
    package static let minFree: Int = 4 << 20
    /// The most that the largest namespace leaves to the smaller ones.
    private static let maxHeadroom: Int = 64 << 20
    private static let minMargin: Int = 8 << 20
    private static let maxMargin: Int = 64 << 20
    private static let marginPerReplica: Int = 1 << 20
    /// How many margins of free space are ample.
    private static let ampleMargins: Int = 4
    private static let minSegment: Int = 256 << 10

    /// The size of the replica's next checkpoint.
    package let checkpoint: Int
    /// The free space below which the replica rejects writes. It is larger for a larger namespace, so the one
    /// that fills the disk stops first, and deleting data lowers it.
    package let needed: Int
    /// The space for the writes that arrive while the node frees space, which takes longer with more data
    /// and more replicas.
    private let margin: Int

    package init(
        checkpoint: Int, largestNamespace: Int, relativeSize: Double, node: ResourceUsage = ResourceUsage()
    ) {
        margin = min(Self.maxMargin, max(Self.minMargin, node.state + node.replicas * Self.marginPerReplica))
        self.checkpoint = checkpoint
        let headroom: Int = Int(Double(min(Self.maxHeadroom, largestNamespace)) * relativeSize)
        needed = Self.minFree + checkpoint + headroom
    }

    package func level(free: Int) -> Level {
        if free < needed + margin { return .critical }
        return free < needed + Self.ampleMargins * margin ? .low : .ample
    }

    /// Once writes are rejected, extra space must be free before they resume.
    package func isShort(free: Int, wasShort: Bool) -> Bool {
        free < needed + (wasShort ? min(Self.minMargin, needed / 4) : 0)
    }

    /// Returns whether all logs can preallocate as usual without making space low again.
    package func allowsPreallocation(of bytes: Int, free: Int) -> Bool {
        level(free: free - bytes - Self.maxHeadroom) == .ample
    }

    /// Returns the size of log segments while space is low.
    package static func smallSegment(usual: Int) -> Int { min(usual, max(minSegment, usual / 64)) }

    /// Returns whether a checkpoint would free enough to be worth writing. `stored` is the size of the
    /// checkpoints and of the log before its current segment.
    package func isWorthReclaiming(stored: Int, at level: Level) -> Bool {
        stored > Self.minSegment + (level == .critical ? checkpoint + checkpoint / 4 : 3 * checkpoint)
    }

    /// Returns how much log makes a checkpoint due for one of several replicas. They share the log that one
    /// group may have, but the I/O for checkpoints stays proportional to that for the log.
    package func logLimit(usual: Int, volume: Int, replicas: Int) -> Int {
        max(min(usual, volume / 16) / max(1, replicas), checkpoint, Self.minSegment)
    }
}
