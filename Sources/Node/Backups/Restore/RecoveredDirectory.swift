// Reads the surviving data directories of a cluster that has permanently lost its quorum.
import Consensus
public import NodeSettings
import Platform
public import Primitives
import Replication
import Storage
import Store
import WAL

/// The state recovered from one data directory.
public struct RecoveredDirectory: Sendable {
    /// The node's name.
    public let node: String
    /// The index and term of the last entry in the node's log.
    public let last: (index: LogIndex, term: Term)
    /// The store's revision after the last log entry is applied.
    public let revision: Revision
    /// The time of the last change.
    public let time: WallTime
    /// The number of keys.
    public let keys: Int
    /// The cluster's ID.
    public private(set) var cluster: ClusterID

    private(set) var keyspace: Keyspace
    let evidence: RecoveryEvidence

    /// Reads a directory as its node would at startup, but treats the whole log as committed. An acknowledged
    /// write must not be lost just because no quorum is left to confirm it.
    public init(_ path: String) throws(StartError) {
        let disk = ReadOnlyDisk()
        do {
            guard try disk.list(path).contains("identity") else {
                throw StartError.failure("\(path) is not a node's data directory")
            }
            guard let identity = try DataDirectory(disk: disk, path: path).identity else {
                throw StartError.failure("\(path) is not a node's data directory")
            }
            if case .diverged = try OutOfServiceMarker.read(from: path, on: disk) {
                throw StartError.failure(
                    "the state in \(path) has diverged from the majority's: leave this directory out, "
                        + "or delete its file 'diverged' if no better directory is left")
            }
            // Pass no initial voters, so that any Raft configuration found by the replay comes from the
            // directory itself.
            var settings = RestoreSettings(
                dataDirectory: path, nodeName: identity.nodeName, cluster: identity.cluster, voters: [],
                options: Raft.Options(id: identity.node))
            settings.commitsWholeLog = true
            let voterState = try VoterState.read(from: path, on: disk)
            var restored = try restore(settings, disk: disk, seed: 0, now: Clock.now())
            let replica = restored.takeReplica()
            let state = replica.keyspace
            var evidence = RecoveryEvidence(
                path: path, id: identity.node, cluster: identity.cluster, history: state.historyID,
                founders: voterState?.bootstrapDisks ?? [],
                last: LogPosition(index: state.appliedIndex, term: state.appliedTerm),
                revision: state.revision)
            evidence.hasOwnStore = state.shards.ownPhase.isOwned
            evidence.shards = state.shards.all.map(\.record).filter(\.hasEntries)
            if !replica.configuration.voters.isEmpty {
                evidence.configuration = replica.configuration
            } else if state.memberList.version == 1 {
                // Version 1 of the member list holds exactly the voters that bootstrapped the cluster.
                evidence.configuration = Configuration(voters: state.memberList.all.map(\.id))
            }
            if let loss = restored.log.recovered.loss {
                evidence.gap = loss.reason
            } else if voterState?.hasVote == false {
                evidence.gap = "its disk was replaced, and it had not caught up yet"
            } else if restored.log.recovered.lostTail != nil {
                evidence.gap = "the last write to its log is incomplete"
            }
            (node, cluster, keyspace, self.evidence) = (identity.nodeName, identity.cluster, state, evidence)
        } catch let error as StartError {
            throw error
        } catch {
            throw .failure("\(error)")
        }
        last = (keyspace.appliedIndex, keyspace.appliedTerm)
        (revision, time, keys) = (keyspace.revision, keyspace.lastTime, keyspace.count)
    }

    /// Returns a directory whose backup is that of one of its carried shards, in this cluster.
    func selecting(_ shard: ShardID, in root: ClusterID) -> RecoveredDirectory? {
        guard let state = keyspace.shards[shard]?.keyspace else { return nil }
        var selected: RecoveredDirectory = self
        selected.keyspace = state
        selected.cluster = Namespace.clusterID(of: shard, in: root)
        return selected
    }

    /// Writes the state as a backup, chunk by chunk.
    public func writeBackup<Failure: Error>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        let configuration = evidence.configuration ?? Configuration(voters: [evidence.id])
        var source = Store.CheckpointWriter(
            keyspace, cluster: cluster, configuration: configuration.encode())
        while let chunk = source.next() { try write(chunk) }
    }
}
