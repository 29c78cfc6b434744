import Backups
package import NodeSettings
import Replication
import Storage
import Store
import WAL

/// The small files of a data directory that a replica's components start from.
package struct ReplicaRecords {
    let outOfService: Result<OutOfService?, DiskError>
    let lockDelay: LockDelay?
    let watermark: BackupWatermark?

    /// Waits for the disk.
    package init(reading configuration: NodeConfiguration) {
        let directory: String = configuration.dataDirectory
        outOfService = Result { () throws(DiskError) in
            try OutOfServiceMarker.read(from: directory, on: PosixDisk())
        }
        lockDelay = LockDelayFile.read(from: directory)
        watermark = configuration.scheduledBackups.flatMap { BackupWatermark.read(from: directory, for: $0) }
    }
}
