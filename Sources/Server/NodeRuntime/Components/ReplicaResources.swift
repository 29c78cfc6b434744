import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// The queues, peer connections and data directory of one replica.
struct ReplicaResources {
    let queues: ReplicaQueues
    let peerChannel: any PeerChannel
    /// The format level that the data directory records.
    let persistedLevel: FormatLevel
    /// Identifies the data directory in the names of its backups.
    let backupWriter: UInt64
    /// The faults to inject into the replica's messages.
    var faultControl: FaultControl?

    init(queues: ReplicaQueues, peerChannel: any PeerChannel, directory: borrowing DataDirectory<PosixDisk>) {
        self.queues = queues
        self.peerChannel = peerChannel
        persistedLevel = directory.level
        backupWriter = BackupOwner.writer(of: directory.path, salt: directory.identity?.salt ?? 0)
    }
}
