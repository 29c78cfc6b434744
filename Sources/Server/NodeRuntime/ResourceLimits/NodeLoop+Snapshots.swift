// The leader's snapshot is taken within the budget of memory: its parts come no faster than the disk takes
// them, and the state makes way for it if there is no room for both.
import Consensus
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store

extension NodeLoop {
    /// So many more parts wait for the checkpoints' thread, or fewer. While it writes one, the next may come.
    func noteWaitingParts(_ change: Int) {
        room.waitingParts += change
        let isBehind = room.waitingParts > 1 && !isPlanted(.fetchOutrunsDisk)
        guard let id = node.paceFetch(isDiskBehind: isBehind, at: now) else { return }
        // Should this be lost, the fetch is given up in time.
        _ = peers.post(.continueFetch(id: id))
    }

    /// Loads a snapshot of the leader for which there was no memory beside the present state. The node stands
    /// still meanwhile: it has nothing to answer from.
    func replaceState(by reference: SnapshotReference) {
        guard reference.position.index > node.replica.keyspace.appliedIndex else {
            return step(.checkpoint(.snapshotFailed(reference, "the state is newer by now")))
        }
        node.dropState()
        Memory.trim()
        do {
            let (keyspace, _) = try checkpointStore.load(reference.position)
            step(.checkpoint(.snapshotLoaded(keyspace, reference)))
        } catch {
            // The next start goes by the checkpoint before.
            failure = "the leader's snapshot \(reference.position) can't be loaded: \(error)"
        }
    }
}
