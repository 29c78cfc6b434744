package import Consensus
import Primitives
import Replication
import Storage
package import Store
package import WAL

/// The locks of a closed replica. Its unapplied entries count too, because they may have been committed.
package struct ReplicaLocks: Sendable {
    package var delay: LockDelay = LockDelay()
    /// False if the replica may have lost entries that it had acknowledged.
    package var hasData: Bool = false

    package init() {}

    package init(state: Keyspace, unapplied: [Entry], hasData: Bool) {
        var state: Keyspace = state
        for entry in unapplied { state.replay(entry) }
        delay = LockDelay(afterClosing: state)
        self.hasData = hasData
    }

    package init(directory path: String, limits: WAL.Limits) throws {
        guard let identity = try DataDirectory.owner(of: path, on: ReadOnlyDisk()) else {
            throw BackupError("it has no data")
        }
        let replica: ClosedReplica = try ClosedReplica(
            path, identity: identity, limits: limits, committed: LogIndex(.max))
        delay = LockDelay(afterClosing: try replica.loadState())
        hasData = try VoterState.read(from: path, on: ReadOnlyDisk())?.hasVote ?? true
    }
}
