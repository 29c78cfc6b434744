import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

/// Who restores a backup, or recovers what a lost majority has left, begins a cluster of its own: nobody of
/// the old one may be waited for, or counted. Tried once at the end of each run in which members change, by
/// what `parley restore` and the first start after it do. Bug M9.
final class NewClustersAreNew: Invariant {
    static let name = "I61"
    static let promise =
        "A cluster that begins with the state of another one has the members that it was given alone."
    let facts: FactKinds = [.ended]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard chronicle.configurations.count > 1, let source = chronicle.source,
            let place = chronicle.nodes.first(where: \.isAlive)?.index,
            let limits = source.machine(of: place)?.settings.logLimits, var state = source.keyspace(of: place)
        else { return }
        state.beginNewHistory()
        let disk = SimulatedDisk(seed: 1, folders: ["/data"])
        let own = NodeID(1)
        var settings = RestoreSettings(
            dataDirectory: "/data/n", nodeName: "alone", cluster: ClusterID(1), voters: [own],
            options: Raft.Options(id: own))
        settings.logLimits = limits
        let replica: Replica
        do throws(RestoreError) {
            let position = LogPosition(index: state.appliedIndex, term: state.appliedTerm)
            try refound(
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

    /// Lets the only member lead, and looks whether it is content with that.
    private func lead(_ replica: Replica) throws(Violation) {
        let peers = replica.members.map(\.id).filter { $0 != replica.raft.id }
        var node = Node(cluster: ClusterID(1), peers: peers, replica: replica, incarnation: 1)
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
        try demand(
            node.replica.raft.isReady && node.links.isEmpty && members == Configuration(voters: [node.own]),
            "who restores a backup alone has the members \(members) and \(node.links.count) peers: "
                + "\(node.replica.raft)")
    }
}
