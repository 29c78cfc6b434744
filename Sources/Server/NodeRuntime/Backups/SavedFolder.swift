// What data folders still hold whose nodes can't run any more, since most of them are lost.
import Consensus
import NodeCore
import Platform
public import Primitives
import Replication
import Store
import WAL

/// The state that a data folder holds.
public struct SavedFolder: Sendable {
    /// The node's name.
    public let node: String
    /// The last entry of its log.
    public let last: (index: LogIndex, term: Term)
    /// The store's revision after that.
    public let revision: Revision
    /// The time of the last change.
    public let time: WallTime
    /// How many keys there are.
    public let keys: Int
    /// Tells clusters apart.
    public let cluster: ClusterID

    private let keyspace: Keyspace
    let evidence: RecoveryEvidence

    /// Reads a folder as its node would when it starts, and takes all of its log for committed: whoever was
    /// answered must not lose anything only because nobody is left to say so.
    public init(_ path: String) throws(StartError) {
        let disk = UntouchedDisk()
        do {
            guard try disk.list(path).contains("identity") else {
                throw StartError.failure("\(path) is no node's data folder")
            }
            guard let identity = try DataFolder(disk: disk, path: path).identity else {
                throw StartError.failure("\(path) is no node's data folder")
            }
            if case .diverged = try OutOfServiceMarker.read(from: path, on: disk) {
                throw StartError.failure(
                    "the state in \(path) has diverged from the majority's: leave it out, or delete its file "
                        + "'diverged' if nothing better is left")
            }
            // Without voters of its own, the replay yields only a configuration that the directory records.
            var settings = RestoreSettings(
                dataDirectory: path, nodeName: identity.nodeName, cluster: identity.cluster, voters: [],
                options: Raft.Options(id: identity.node))
            settings.takesWholeLog = true
            let standing = try Standing.read(from: path, on: disk)
            var restored = try restore(settings, disk: disk, seed: 0, now: Clock.now())
            let replica = restored.takeReplica()
            let state = replica.keyspace
            var evidence = RecoveryEvidence(
                path: path, id: identity.node, cluster: identity.cluster, history: state.historyID,
                founders: standing?.founders ?? [],
                last: LogPosition(index: state.appliedIndex, term: state.appliedTerm),
                revision: state.revision)
            if !replica.configuration.voters.isEmpty {
                evidence.configuration = replica.configuration
            } else if state.memberList.version == 1 {
                // The first version of the list holds the voters of the bootstrap.
                evidence.configuration = Configuration(voters: state.memberList.all.map(\.id))
            }
            if standing?.hasVote == false {
                evidence.gap = "its disk was replaced, and it did not have everything yet"
            } else if restored.log.recovered.isCutShort {
                evidence.gap = "its log was cut short"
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

    /// Gives what it holds as a backup, piece by piece.
    public func backUp<Failure: Error>(_ write: ([UInt8]) throws(Failure) -> Void) throws(Failure) {
        let configuration = evidence.configuration ?? Configuration(voters: [evidence.id])
        var source = Store.CheckpointWriter(
            keyspace, cluster: cluster, configuration: configuration.encode())
        while let piece = source.next() { try write(piece) }
    }
}
