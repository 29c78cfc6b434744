package import NodeSettings
package import Primitives
package import Replication
import Storage
import Store

/// What the backups of a group's shards need besides the settings of its own store.
package struct CarrierSettings: Sendable {
    /// The settings for the whole location.
    let location: ScheduledBackups
    let rootCluster: ClusterID
    let journalBytes: Int

    package init(location: ScheduledBackups, rootCluster: ClusterID, journalBytes: Int) {
        self.location = location
        self.rootCluster = rootCluster
        self.journalBytes = journalBytes
    }
}

/// The replica that writes a carried shard's files.
package struct ShardBackupSite: Sendable {
    let directory: String
    let node: String
    let writer: UInt64
    let carrier: CarrierSettings

    package init(directory: String, node: String, writer: UInt64, carrier: CarrierSettings) {
        self.directory = directory
        self.node = node
        self.writer = writer
        self.carrier = carrier
    }
}

/// Copies what the backups lack of a carried shard, when it ends in its group or its replica has closed.
package struct FinalShardBackup: Sendable {
    private let record: ShardRecord
    private let log: ClosedShard
    /// Nil unless the shard has run in this process.
    private let source: BackupSource?
    private let completeUntil: WallTime
    private let site: ShardBackupSite
    /// The name if this replica has never served the shard; nil if the replicas that have will do.
    private var fallbackName: String?

    init(
        _ shard: CarriedShard, log: ClosedShard, source: BackupSource?, completeUntil: WallTime,
        in site: ShardBackupSite
    ) {
        record = shard.record
        self.log = log
        self.source = source
        self.completeUntil = completeUntil
        self.site = site
        // No namespace's name begins with an underscore.
        if record.phase == .active { fallbackName = "_\(record.id)" }
    }

    /// For a shard that has ended in a running replica. Without a seal, the time of its end is unknown.
    package init(ended shard: RemovedShard, source: BackupSource?, at now: WallTime, in site: ShardBackupSite)
    {
        record = shard.record
        log = ClosedShard(state: shard.keyspace, journal: shard.journal)
        self.source = source
        completeUntil = shard.record.phase == .sealed ? now : WallTime(milliseconds: 0)
        self.site = site
    }

    /// Returns the cause of a failure.
    package func attempt() -> String? {
        let records: ShardRecords = ShardRecords(of: record.id, in: site.directory)
        guard let name = source?.namespace ?? records.name ?? fallbackName else { return nil }
        var copy: FinalCopy = FinalCopy(
            directory: records.directory,
            cluster: Namespace.clusterID(of: record.id, in: site.carrier.rootCluster),
            owner: BackupOwner(
                node: site.node, writer: BackupOwner.writer(of: record.id, in: site.writer),
                history: log.state.backupHistory),
            plan: site.carrier.location.inSubdirectory("ns-\(name)"), source: source ?? BackupSource(),
            isContinued: true)
        copy.source.adopt(log.state, of: record, completeUntil: completeUntil)
        copy.source.manifest?.lockDelay = LockDelay(afterClosing: log.state)
        do { try copy.write(log) } catch { return "\(name): \(error)" }
        return nil
    }
}

extension BackupSource {
    /// Describes a store's last committed state, whose group has had no later entry before `completeUntil`.
    mutating func adopt(_ state: Keyspace, of record: ShardRecord?, completeUntil: WallTime) {
        self.completeUntil = completeUntil
        if let record, record.phase == .sealed {
            self.completeUntil = min(completeUntil, record.completeUntil)
        }
        if history != state.backupHistory { (copied, manifest) = (nil, nil) }
        history = state.backupHistory
        committed = state.appliedIndex
        chain = state.logChain
    }
}
