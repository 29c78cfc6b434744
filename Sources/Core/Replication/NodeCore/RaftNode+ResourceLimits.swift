public import Primitives

extension RaftNode {
    /// Sets how many bytes of writes are admitted until the next call. `bytes` limits writes that add data,
    /// and `reserve` limits writes that finish work already in progress.
    public mutating func allowWrites(bytes: Int, reserve: Int = .max, at now: Instant, wall: WallTime) {
        replica.allowReserve(bytes: reserve)
        step(.memory(available: bytes), now, wall)
    }

    /// Records whether so many members are low on disk space that a leadership transfer would not help.
    public mutating func setDisksFull(_ areFull: Bool, at now: Instant, wall: WallTime) {
        step(.othersShortOfSpace(areFull), now, wall)
    }

    /// Requests a checkpoint to shorten the log, because the disk is low on space.
    public mutating func requestCheckpoint(at now: Instant, wall: WallTime) {
        step(.checkpointRequested, now, wall)
    }

    /// See `Replica.forceCheckpoint()`.
    package mutating func forceCheckpoint() { replica.forceCheckpoint() }

    /// See `Replica.shareAllowance(spent:pendingBytes:)`.
    package mutating func shareAllowance(spent: Int, pendingBytes: Int) {
        replica.shareAllowance(spent: spent, pendingBytes: pendingBytes)
    }

    package mutating func limitEntryCache(to bytes: Int) { replica.limitEntryCache(to: bytes) }

    package mutating func setBatchInterval(_ interval: Instant.TimeAmount) {
        replica.setBatchInterval(interval)
    }

    package var isFetchingSnapshot: Bool { fetching != nil }
}
