import Primitives

extension Keyspace {
    /// The rows that only the root group may have, or that the new group sets itself.
    private static let clusterRows: [RowKind] = [
        .namespace, .deletedNamespace, .lastGroup, .restoreJob, .placementSettings, .shardIndex,
        .openUserManagement, .deletedLocks, .quotaReport, .counterTime, .carrier, .division, .shardLineage,
    ]

    /// Returns why this state can't become a shard of a restore; nil if it can.
    package func mismatch(with shard: RestoreJob.Shard) -> String? {
        let own: Int? = coordination.value(RowKey(.shardIndex))
        guard own == Namespace.split(shard.sourceName).shard else {
            return own.map { "it holds shard \($0) of a namespace, not '\(shard.sourceName)'" }
                ?? "it holds a namespace without shards, not '\(shard.sourceName)'"
        }
        let sharding: Sharding = shard.entry.sharding
        guard sharding.count > 1 else { return nil }
        var belongs: Bool = own == shard.index
        unsafe [UInt8]().withUnsafeBytes { start in
            unsafe current.scan(from: SearchKey(start), to: nil) { record in
                let key: [UInt8] = unsafe [UInt8](record.key)
                belongs = belongs && sharding.shard(of: key) == shard.index
                return belongs
            }
        }
        belongs = belongs && resourceNames.allSatisfy { sharding.shard(of: $0) == shard.index }
        return belongs
            ? nil : "its contents do not belong to '\(shard.entry.name)': the shards or the depth differ"
    }

    /// The names that select the shards of the locks, queues and the like.
    private var resourceNames: [[UInt8]] {
        let rows: [RowKey] = [RowKind.queue, .topic, .barrier, .participant].flatMap {
            coordination.keys(RowKey($0))
        }
        return rows.map { Array($0.bytes.dropFirst().dropLast()) }
            + coordination.keys(RowKey(.lock)).map { Array(LockID(of: $0).name.utf8) }
    }

    /// Turns the state of any store into the initial state of a namespace's group in a running cluster.
    ///
    /// The group copies the cluster's current users. Those of the backup must neither gain access nor have
    /// their password hashes exposed to the namespace's administrators.
    package mutating func becomeRestoredNamespace() {
        beginNewHistory()
        for name in access.users.keys { dropUser(name) }
        for name in access.removedUsers.keys { setRemoval(nil, of: name) }
        for name in access.roles.keys { removeRole(name) }
        for token in access.tokens.values { removeToken(token.id) }
        for name in access.limits.keys { removeLimits(of: name) }
        removeIssuers()
        recordAccessChange(isEnabled: false)
        for kind in Self.clusterRows { _ = coordination.removeAll(RowKey(kind)) }
        for kind: Setting.Kind in [.issuer, .binding, .namespace] {
            _ = coordination.removeAll(OwnerLabel.row(kind))
        }
    }

    /// Drops the old versions of keys, which a restore does not need.
    package mutating func discardHistory() { dropHistory() }
}
