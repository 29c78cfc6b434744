import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

/// A cluster member that opens, closes and deletes namespace replicas as its copy of the catalogue says.
final class SimulatedHost {
    /// One replica's directory, and its process while it is open.
    struct Slot {
        let group: GroupID
        let replica: NodeID
        let machine: SimulatedMachine
    }

    private static let cluster = ClusterID(0x91ace)

    private unowned let simulation: PlacementSimulation
    let index: Int
    private(set) var slots: [Slot] = []
    /// All machines that slots have had, because requests in flight refer to their processes.
    private var machines: [SimulatedMachine] = []
    private(set) var isRunning = false
    /// Whether the machine has failed permanently.
    var isDead = false
    private var version = 0
    /// Whether the catalogue has been current at some time since the start.
    private var wasCurrent = false

    init(index: Int, in simulation: PlacementSimulation) {
        (self.index, self.simulation) = (index, simulation)
    }

    var id: NodeID { NodeID(UInt64(index + 1)) }
    var name: String { "n\(index + 1)" }
    var url: String { "http://\(name):1" }
    var zone: Int { index % 3 }
    var catalogue: SimulatedCatalogue.Version { simulation.versions[version] }

    func start() {
        guard !isRunning, !isDead else { return }
        // The root replica's commit index is not synced with each entry, so a restart can go back in time.
        (isRunning, wasCurrent) = (true, false)
        version = max(0, version - simulation.random.below(4))
        reconcile()
    }

    func stop(losesPower: Bool) {
        isRunning = false
        for slot in slots { simulation.stop(slot.machine, losesPower: losesPower) }
    }

    /// Erases the directories of one group, or of all. The host must be stopped.
    func erase(_ group: GroupID? = nil) { slots.removeAll { $0.group == group ?? $0.group } }

    func poll() {
        guard isRunning else { return }
        if simulation.reachesRoot(self), simulation.random.happens(700_000) {
            let previous = catalogue
            (version, wasCurrent) = (simulation.versions.count - 1, true)
            for slot in slots where catalogue[slot.group] != previous[slot.group] {
                guard let process = slot.machine.process else { continue }
                process.node.wake(at: simulation.now, wall: simulation.wall(slot.machine))
            }
        }
        reconcile()
    }

    private func reconcile() {
        let catalogue = catalogue
        for slot in slots where catalogue[slot.group]?.replica(on: id)?.id != slot.replica {
            simulation.stop(slot.machine, losesPower: false)
            let isObsolete = Namespace.isObsolete(
                slot.replica, of: slot.group, in: catalogue.namespaces, lastGroup: catalogue.lastGroup)
            guard isObsolete else { continue }
            simulation.willDelete(slot, on: self)
            slots.removeAll { $0.machine === slot.machine }
        }
        for namespace in catalogue.namespaces {
            guard let replica = namespace.replica(on: id)?.id else { continue }
            if let slot = slots.first(where: { $0.group == namespace.group && $0.replica == replica }) {
                // The turn lets the replica see the catalogue.
                if let process = slot.machine.process {
                    if !namespace.isSettled || !process.node.replica.raft.isQuiescent {
                        simulation.turn(process)
                    }
                } else {
                    open(slot, of: namespace)
                }
            } else if wasCurrent {
                let machine = SimulatedMachine(index: index, random: &simulation.random)
                let slot = Slot(group: namespace.group, replica: replica, machine: machine)
                machines.append(machine)
                slots.append(slot)
                open(slot, of: namespace)
            }
        }
    }

    private func open(_ slot: Slot, of namespace: Namespace) {
        let (cluster, now) = (Namespace.clusterID(of: slot.group, in: Self.cluster), simulation.now)
        var settings = RestoreSettings(
            dataDirectory: SimulatedDataDirectory.path, nodeName: name, cluster: cluster,
            voters: namespace.founders, options: Raft.Options(id: slot.replica))
        (settings.newDisk, settings.hasPeers) = (simulation.random.next(), namespace.replicas.count > 1)
        settings.replicaLimits.checkpointLogBytes = simulation.checkpointLogBytes
        settings.replicaLimits.quiescenceDelay = .seconds(2)
        settings.logLimits.segmentBytes = 4_096
        let process: NodeProcess
        do throws(RestoreError) {
            let disk = slot.machine.directory.disk
            let restored = try restore(settings, disk: disk, seed: simulation.random.next(), now: now)
            let known = restored.replica.members.map(\.id)
            let listed = namespace.replicas.map(\.id).filter { !restored.replica.hasRemoved($0) }
            process = NodeProcess(
                on: slot.machine, restored, cluster: cluster, members: Set(known + listed).sorted(),
                incarnation: simulation.random.next(), at: now)
        } catch {
            return simulation.fail(Violation(invariant: "V6", details: "\(name) can't start: \(error)"))
        }
        slot.machine.process = process
        if namespace.isReady { process.voteEligibility.assumeBootstrapped(&process.node) }
        simulation.trace("\(namespace.name): \(process.summary) starts")
        simulation.turn(process)
    }
}
