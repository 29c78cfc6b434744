import Backups
package import NodeSettings
import Primitives
import Replication
import Storage
import Store
import WAL

/// The small files of a data directory that a replica's components start from.
package struct ReplicaRecords {
    let outOfService: Result<OutOfService?, DiskError>
    let lockDelay: LockDelay?
    let watermark: BackupWatermark?
    /// One for each shard that the replica carried when it was loaded.
    private(set) var shardWatermarks: [ShardStay: BackupWatermark?] = [:]
    /// The cluster ID from which those of the carried shards derive.
    private(set) var rootCluster: ClusterID = .zero

    /// Waits for the disk.
    package init(reading configuration: NodeConfiguration) {
        let directory: String = configuration.dataDirectory
        outOfService = Result { () throws(DiskError) in
            try OutOfServiceMarker.read(from: directory, on: PosixDisk())
        }
        lockDelay = LockDelayFile.read(from: directory)
        watermark = configuration.scheduledBackups.flatMap { BackupWatermark.read(from: directory, for: $0) }
    }

    /// Also reads the files of a namespace's carried shards.
    init(reading configuration: NodeConfiguration, shards: CarriedShards, rootCluster: ClusterID) {
        self.init(reading: configuration)
        self.rootCluster = rootCluster
        for record in shards.all.map(\.record) where record.hasEntries {
            let files: ShardRecords = ShardRecords(of: record.id, in: configuration.dataDirectory)
            let plan: ScheduledBackups? = configuration.backups.plan.flatMap { plan in
                files.name.map { plan.inSubdirectory("ns-\($0)") }
            }
            shardWatermarks[ShardStay(record)] = .some(
                plan.flatMap { BackupWatermark.read(from: files.directory, for: $0) })
        }
    }
}
