import Consensus
package import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
import Store
package import WAL

/// Copies what the scheduled backups lack from the directory of a closed replica.
///
/// It needs no running replica and no quorum, so it works alike after a move, a deletion, a shutdown and a
/// crash. It can be repeated after any failure.
package struct FinalBackup: Sendable {
    private static let shardsAtOnce: Int = 8

    package let directory: String
    /// The cluster ID of the replica's group.
    let cluster: ClusterID
    let node: String
    let logLimits: WAL.Limits
    package let plan: ScheduledBackups
    let source: BackupSource
    /// Nil for the root replica and for a seed, which have no shards.
    package var carrier: CarrierSettings?

    package init(
        directory: String, cluster: ClusterID, node: String, logLimits: WAL.Limits, plan: ScheduledBackups,
        source: BackupSource
    ) {
        self.directory = directory
        self.cluster = cluster
        self.node = node
        self.logLimits = logLimits
        self.plan = plan
        self.source = source
    }

    package func run() throws {
        // Data of another cluster, or data that has diverged, must stay out of the backups.
        guard let identity = try DataDirectory.owner(of: directory, on: ReadOnlyDisk()),
            identity.cluster == cluster,
            try OutOfServiceMarker.read(from: directory, on: ReadOnlyDisk()) == nil
        else { return }
        let replica: ClosedReplica = try ClosedReplica(
            directory, identity: identity, limits: logLimits, committed: source.committed)
        guard replica.committed > .zero else { return }
        let history: HistoryID? = try saveSource(of: replica).history
        let writer: UInt64 = BackupOwner.writer(of: directory, salt: identity.salt)
        var own: FinalCopy = FinalCopy(
            directory: directory, cluster: cluster,
            owner: BackupOwner(node: node, writer: writer, history: history), plan: plan, source: source)
        guard let carrier, let group = try loadGroup(from: replica, carrier) else {
            return try own.write(replica)
        }
        let isCurrent: Bool = group.state.appliedIndex >= source.committed
        let until: WallTime = isCurrent ? source.completeUntil : WallTime(milliseconds: 0)
        let shards: [FinalShardBackup] = group.shards.map { shard, log in
            FinalShardBackup(
                shard, log: log, source: source.shards?.sources[shard.record.id], completeUntil: until,
                in: ShardBackupSite(directory: directory, node: node, writer: writer, carrier: carrier))
        }
        // One shard's failure must not keep the others out of the backups.
        let failures: [String?] = try shards.concurrentMap(limit: Self.shardsAtOnce) { $0.attempt() }
        if !isCarrier, let log = group.ownStore(in: replica) {
            own.source.adopt(log.state, of: group.state.shards.sealedOwnStore?.record, completeUntil: until)
            own.isContinued = true
            try own.write(log)
        }
        if let failure = failures.compactMap(\.self).first { throw BackupError(failure) }
        if isCarrier, isCurrent {
            BackupWatermark(index: group.state.appliedIndex, time: until).write(to: directory, for: plan)
        }
    }

    private var isCarrier: Bool { source.namespace.map(Namespace.isCarrierName) ?? false }

    /// Returns nil if the group's log and checkpoints are those of its own store alone.
    private func loadGroup(from replica: ClosedReplica, _ carrier: CarrierSettings) throws -> ClosedGroup? {
        let known: LogIndex? = source.hasRun ? source.committed : nil
        guard try isCarrier || source.shards != nil || replica.mayHaveShards(after: known) else { return nil }
        let state: Keyspace? = source.shards?.takeState().flatMap {
            $0.appliedIndex >= replica.logBase ? $0 : nil
        }
        // Loading takes long, and is repeated for as long as the location is unavailable.
        if state == nil { _ = try carrier.location.open().listIfAllowed() }
        return try ClosedGroup(
            replica, state: state ?? replica.loadCheckpoint(), journals: source.shards?.journals ?? [:],
            journalBytes: carrier.journalBytes)
    }

    /// Completes the source and saves it, so that a later attempt need not load the state.
    private func saveSource(of replica: ClosedReplica) throws -> BackupSource {
        let saved: BackupSource? = BackupSource.read(from: directory)
        var complete: BackupSource = BackupSource(
            namespace: source.namespace, history: source.history ?? saved?.history,
            committed: source.committed, completeUntil: source.completeUntil)
        if complete.history == nil, source.namespace != nil {
            complete.history = try replica.loadState().backupHistory
        }
        // A failing data disk is no reason to skip the backup.
        if complete != saved { try? complete.write(to: directory) }
        return complete
    }
}
