package import Primitives

extension Keyspace {
    /// Gives a shard that begins as a part of another one a history of backups of its own.
    ///
    /// It keeps the other's history ID, and may get its name, so their files and claims would otherwise mix.
    package mutating func beginBackupHistory(ofShard id: ShardID) {
        guard let parent = backupHistory else { return }
        var hash: WordHash = WordHash()
        for word in [parent.rawValue, id.rawValue, appliedIndex.rawValue] { hash.add(word) }
        var branch: BackupBranch = backupBranch ?? BackupBranch()
        branch.id = HistoryID(max(1, hash.value))
        branch.index = appliedIndex
        branch.ancestors = Array(([parent] + branch.ancestors).prefix(RestoreOrigin.maxAncestors))
        branch.isRollback = false
        coordination.set(RowKey(.backupBranch), branch)
    }
}

extension CarriedShards {
    /// The last state of the group's own store, from its seal until it is dropped.
    package var sealedOwnStore: CarriedShard? {
        own.flatMap { slot(of: $0.id) }.flatMap { isCopyOfOwn($0) ? all[$0] : nil }
    }

    /// Returns whether a checkpoint has any shard or record of one, by reading only the heads of its blocks.
    package static func areInCheckpoint(_ read: (_ offset: Int, _ count: Int) throws -> [UInt8]) rethrows
        -> Bool
    {
        var offset: Int = CheckpointFormat.magic.count
        while true {
            var frame: ByteReader = ByteReader(try read(offset, CheckpointFormat.frameSize))
            guard let length: UInt32 = try? frame.fixed(), let kind: UInt32 = try? frame.fixed(),
                kind != 0
            else { return false }
            if kind == CheckpointFormat.Kind.shards.rawValue { return true }
            offset += CheckpointFormat.frameSize + Int(length)
        }
    }
}

extension ShardRecord {
    /// No entry after a sealed shard's last one was committed before this time.
    package var completeUntil: WallTime { WallTime(milliseconds: max(0, sealedAt.milliseconds - 1)) }
}
