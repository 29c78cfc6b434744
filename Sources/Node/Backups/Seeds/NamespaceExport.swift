import Primitives
import Store

/// Turns a namespace's files at a point in time into one backup for each shard, which a client uploads.
package struct NamespaceExport {
    package struct Backup {
        package let warnings: [String]
        fileprivate var writer: CheckpointWriter

        package mutating func next() -> [UInt8]? { writer.next() }
    }

    private let repository: BackupRepository
    private let time: RestoreTime
    private let plan: NamespacePlan

    package init(_ plan: NamespacePlan, at time: RestoreTime, from repository: BackupRepository) {
        self.repository = repository
        self.time = time
        self.plan = plan
    }

    package static func shardIndex(of name: String) -> Int { Namespace.split(name).shard ?? 0 }

    package var stores: [StorePlan] { plan.stores }

    /// The members of the request that starts the upload.
    package var settings: [(name: String, value: Int)] {
        let sharding: Sharding = stores.count > 1 ? plan.settings?.sharding ?? Sharding() : Sharding()
        let all: [(name: String, value: Int)] = [
            ("shards", sharding.count), ("depth", sharding.depth),
            ("replicas", plan.settings?.replicaCount ?? 0),
            ("max_bytes", plan.settings?.maxBytes ?? 0), ("bytes", stores.reduce(0) { $0 + $1.stateBytes }),
        ]
        return all.filter { $0.value > 0 }
    }

    package func load(_ store: StorePlan, progress: (_ bytes: Int) -> Bool) throws(BackupReadError) -> Backup
    {
        var backup: LoadedBackup = try repository.load(store, at: time, progress: progress)
        backup.keyspace.discardHistory()
        // The node guesses a lone file's origin from its cluster ID, which repeats in other histories.
        let isNamed: Bool = plan.settings != nil || store.history != nil
        return Backup(
            warnings: backup.summary.warnings,
            writer: CheckpointWriter(backup.keyspace, cluster: isNamed ? .zero : backup.header.cluster))
    }
}
