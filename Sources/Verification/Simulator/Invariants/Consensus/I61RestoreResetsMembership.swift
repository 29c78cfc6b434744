import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import WAL

/// Restoring a backup or recovering from the loss of a majority starts a new cluster, which must not wait for
/// or count any old member. Checked at the end of each run with a membership change, by repeating the steps
/// of `parley restore` and the first start.
final class RestoreResetsMembership: Invariant {
    static let name = "I61"
    static let summary =
        """
        A cluster restored from another cluster's state has only the members specified for the restore, and \
        none of the old ones.
        """
    let eventKinds: SimulationEventKinds = [.ended]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard observations.configurations.count > 1, let source = observations.source,
            let index = observations.nodes.first(where: \.isAlive)?.index,
            let limits = source.machine(of: index)?.settings.logLimits, var state = source.keyspace(of: index)
        else { return }
        state.beginNewHistory()
        let disk = SimulatedDisk(seed: 1, directories: ["/data"])
        let own = NodeID(1)
        var settings = RestoreSettings(
            dataDirectory: "/data/n", nodeName: "alone", cluster: ClusterID(1), voters: [own],
            options: Raft.Options(id: own))
        settings.logLimits = limits
        let replica: Replica
        do throws(RestoreError) {
            let position = LogPosition(index: state.appliedIndex, term: state.appliedTerm)
            try seedDataDirectory(
                settings, with: state, at: position, members: Configuration(voters: [own]), diskNumber: 1,
                salt: 1, on: disk)
            settings.newDisk = 2
            var restored = try restore(settings, disk: disk, seed: 1, now: .zero)
            replica = restored.takeReplica()
        } catch {
            throw violation("a backup can't be restored: \(error)")
        }
        try lead(replica)
    }

    /// Runs the only member and checks that it becomes a ready leader without peers.
    private func lead(_ replica: Replica) throws(Violation) {
        let peers = replica.members.map(\.id).filter { $0 != replica.raft.id }
        var node = RaftNode(cluster: ClusterID(1), peers: peers, replica: replica, incarnation: 1)
        var (now, wall) = (Instant.zero, WallTime(milliseconds: 0))
        var effects: [NodeEffect] = []
        for _ in 0..<20 {
            node.step(.timeout, at: now, wall: wall)
            for case .log(.persist(let persist)) in effects {
                let report = LogReport.persisted(sequence: persist.sequence, thenSend: persist.thenSend)
                node.step(.log(report), at: now, wall: wall)
            }
            effects.removeAll()
            node.endTurn(at: now, wall: wall, into: &effects)
            now = now + .milliseconds(100)
            wall = WallTime(milliseconds: wall.milliseconds + 100)
        }
        let members = node.replica.raft.configuration
        try require(
            node.replica.raft.isReady && node.links.isEmpty
                && members == Configuration(voters: [node.localID]),
            "a backup restored as a single node should lead alone, but it has members \(members) and "
                + "\(node.links.count) peers; Raft state: \(node.replica.raft)")
    }
}
