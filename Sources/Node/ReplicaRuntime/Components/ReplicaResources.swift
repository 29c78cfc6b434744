package import NodeServices
import Primitives
package import Storage
package import WAL

/// The queues, peer connections and data directory of one replica.
package struct ReplicaResources {
    let queues: ReplicaQueues
    let peerChannel: any PeerChannel
    /// The format level that the data directory records.
    let persistedLevel: FormatLevel
    /// Identifies the data directory in the names of its backups.
    let backupWriter: UInt64
    /// Nil if they may be read on the event loop, because that has yet to take its first turn.
    let records: ReplicaRecords?
    /// The faults to inject into the replica's messages.
    package var faultControl: FaultControl?
    /// The delivery records, if the replica shares them with the links.
    package var outbox: Outbox?

    /// Without `backupWriter`, this may wait for the disk, which a running event loop must not do.
    package init(
        queues: ReplicaQueues, peerChannel: any PeerChannel, directory: borrowing DataDirectory<PosixDisk>,
        backupWriter: UInt64? = nil, records: ReplicaRecords? = nil
    ) {
        self.queues = queues
        self.peerChannel = peerChannel
        self.records = records
        persistedLevel = directory.level
        self.backupWriter = backupWriter ?? Self.backupWriter(of: directory)
    }

    /// Reads the directory's ID, or creates and syncs it.
    package static func backupWriter(of directory: borrowing DataDirectory<PosixDisk>) -> UInt64 {
        BackupOwner.writer(of: directory.path, salt: directory.identity?.salt ?? 0)
    }
}
