package import Backups
import Consensus
package import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
package import Store

/// A replica's open data directory and its state. Loading waits for the disk, so a worker does that.
///
/// The unchecked conformance is safe: one event loop takes the state, after the worker has ended.
package final class LoadedReplica: @unchecked Sendable {
    private static let quiescenceHeartbeats: Int = 50

    package let directory: ReplicaDirectory
    let configuration: NodeConfiguration
    let cluster: ClusterID
    let seed: UInt64 = Entropy.seed()
    private(set) var backupWriter: UInt64?
    private(set) var records: ReplicaRecords?
    var restored: Restored<PosixDisk>?

    /// Opens the directory, or creates it. The replica gets one part in `divisor` of the node's budgets.
    package init(
        _ namespace: Namespace, in directory: ReplicaDirectory, node: NodeConfiguration,
        rootCluster: ClusterID,
        divisor: Int
    ) throws {
        self.directory = directory
        configuration = node.forReplica(of: namespace.name, in: directory)
        cluster = Namespace.clusterID(of: namespace.group, in: rootCluster)
        var settings: RestoreSettings = RestoreSettings(
            configuration, cluster: cluster, localID: directory.replica, voters: namespace.founders)
        settings.newDisk = Entropy.seed()
        settings.seed = exchange(&node.promotedStates[directory.path], with: nil)
        settings.hasPeers = namespace.replicas.count > 1
        settings.options.maxBytesInFlight = node.memory.share(
            of: settings.options.maxBytesInFlight, divisor: divisor)
        settings.replicaLimits.quiescenceDelay = configuration.heartbeat * Self.quiescenceHeartbeats
        if configuration.scheduledBackups != nil {
            settings.replicaLimits.backupJournalBytes = ShardRecords.journalBytes(
                within: node.memory, divisor: divisor)
        }
        try Files.createDirectory(ReplicaDirectory.parent(in: node.dataDirectory))
        try Files.syncDirectory(node.dataDirectory)
        var state: Restored<PosixDisk> = try restore(
            settings, disk: PosixDisk(), seed: seed, now: Clock.now())
        if let note = recordNamespace(state.replica.keyspace) { state.notes.append(note) }
        backupWriter = ReplicaResources.backupWriter(of: state.directory)
        records = ReplicaRecords(
            reading: configuration, shards: state.replica.keyspace.shards, rootCluster: rootCluster)
        restored = consume state
    }

    /// The last backup needs the namespace's name, which may be deleted while the node is down. Returns why
    /// it can't be recorded.
    private func recordNamespace(_ keyspace: Keyspace) -> String? {
        let saved: HistoryID? = BackupSource.read(from: directory.path)?.history
        guard configuration.scheduledBackups != nil, saved == nil || saved != keyspace.backupHistory
        else { return nil }
        do {
            try BackupSource(
                namespace: configuration.namespace, history: keyspace.backupHistory,
                committed: keyspace.appliedIndex
            )
            .write(to: directory.path)
            return nil
        } catch { return "can't record the namespace of \(directory.path) for its backups: \(error)" }
    }
}
