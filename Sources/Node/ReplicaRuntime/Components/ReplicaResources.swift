import BackupStorage
package import DiskIO
package import NodeServices
import Primitives
package import WAL

/// The queues, peer connections and data directory of one replica.
package struct ReplicaResources {
    let queues: ReplicaQueues
    let peerChannel: any PeerChannel
    /// The format level that the data directory records.
    let persistedLevel: FormatLevel
    /// Identifies the data directory in the names of its backups.
    let backupWriter: UInt64
    /// The faults to inject into the replica's messages.
    package var faultControl: FaultControl?

    package init(
        queues: ReplicaQueues, peerChannel: any PeerChannel, directory: borrowing DataDirectory<PosixDisk>
    ) {
        self.queues = queues
        self.peerChannel = peerChannel
        persistedLevel = directory.level
        backupWriter = BackupOwner.writer(of: directory.path, salt: directory.identity?.salt ?? 0)
    }
}
