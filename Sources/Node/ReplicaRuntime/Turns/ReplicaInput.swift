// Messages between the node's threads. They exchange only values and share no state.
package import Backups
package import NodeServices
package import Primitives
package import Replication
package import Transport

/// A message to a replica from one of its workers.
package enum ReplicaInput: Sendable {
    /// A report from the log worker, with the time spent writing and syncing.
    case log(LogReport, duration: Instant.TimeAmount)
    /// A report from the checkpoint worker.
    case checkpoint(CheckpointReport)
    /// The checkpoint worker has processed this many snapshot chunks.
    case chunksProcessed(Int)
    /// The disk has been measured; nil after a failure.
    case diskMeasured(DiskUsage?)
    /// The disk has room for the checkpoint that is meant to free space.
    case checkpointFits
    /// A fatal error.
    case fatal(String)
    /// A report from the peer transport.
    case peer(PeerReport)
    /// The node has a slot for this fetch of a snapshot.
    case fetchAllowed(PeerCommand)
    /// Probes of health checks have ended.
    case probes([ProbeReport])
    /// A backup was read for a client.
    case backup(BackupReport)
    /// A scheduled backup has started, finished or failed.
    case scheduledBackup(BackupProgress?, failure: String?)
    /// An incremental backup file was written, or failed.
    case incrementalBackup(upTo: LogIndex?, failure: String?)
    /// The last entries of a shard that has ended in this group were copied, or that has failed.
    case finalBackup(failure: String?)
    /// A report about the backups of a carried shard.
    indirect case inShard(ShardStay, ReplicaInput)
    /// The digest of a state copy for the consistency check; nil if hashing was aborted.
    case hashed(DigestRound, UInt64?)
}
