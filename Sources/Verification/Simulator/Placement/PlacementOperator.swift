import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// The faults and the operator's actions in a run of the `placement` profile.
final class PlacementOperator {
    private unowned let simulation: PlacementSimulation
    /// The hosts that are members, which are the first ones.
    private var memberCount: Int
    private var createdCount = 0
    /// A run loses the data of at most one machine, so that every group keeps a quorum.
    private var hasLostData = false
    /// The groups that can never serve again, until the operator deletes them.
    private var lostGroups: Set<GroupID> = []

    init(_ simulation: PlacementSimulation) {
        self.simulation = simulation
        memberCount = simulation.random.number(in: 6...PlacementSimulation.hostCount)
    }

    private var members: [SimulatedHost] { Array(simulation.hosts.prefix(memberCount)) }
    private var namespaces: [Namespace] { simulation.latest.namespaces }

    func begin() {
        let founders = members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) }
        simulation.commit(BootstrapMembers { $0.members = founders })
        let delay = Int64(simulation.random.number(in: 1_000...6_000))
        simulation.commit(ChangePlacement { $0.repairAfter = delay })
        for host in members { admit(host) }
        for _ in 0..<simulation.random.number(in: 3...6) { create() }
        simulation.after(.seconds(1)) { self.operate(steps: self.simulation.random.number(in: 8...16)) }
    }

    private func operate(steps: Int) {
        guard steps > 0 else { return heal() }
        let pause = simulation.random.logUniform(.milliseconds(200), .seconds(5))
        simulation.after(pause) { self.operate(steps: steps - 1) }
        if simulation.random.happens(700_000) { injectFault() }
        if simulation.rootLeader != nil, simulation.random.happens(700_000) { changeCatalogue() }
    }

    private func record(_ situation: String, _ subject: String = "--") {
        simulation.statistics.count(situation)
        simulation.trace("\(subject) \(situation)")
    }

    // MARK: Actions

    private func admit(_ host: SimulatedHost) {
        simulation.commit(ReportNode { ($0.node, $0.report.zone) = (host.id, "z\(host.zone)") })
        host.start()
    }

    private func create() {
        let count = simulation.random.happens(200_000) ? 5 : 3
        let (name, known) = ("ns\(createdCount)", simulation.latest.lastGroup)
        let unreachable = members.filter { !simulation.reachesRoot($0) }.map(\.id)
        createdCount += 1
        simulation.commit(
            PutNamespace { ($0.name, $0.replicaCount, $0.unreachable) = (name, count, unreachable) })
        for namespace in namespaces where namespace.group > known {
            simulation.runClient(of: namespace.group)
        }
    }

    private func changeCatalogue() {
        guard !namespaces.isEmpty else { return create() }
        let (name, host) = (simulation.random.pick(namespaces).name, simulation.random.pick(members))
        switch simulation.random.below(10) {
        case 0: create()
        case 1:
            record("deletion", name)
            simulation.commit(DeleteNamespace { $0.name = name })
        case 2...3:
            guard memberCount < PlacementSimulation.hostCount else { return }
            let new = simulation.hosts[memberCount]
            memberCount += 1
            record("join", new.name)
            let spec = MemberSpec { ($0.name, $0.url) = (new.name, new.url) }
            simulation.commit(ChangeMembers { $0.specs = [spec] })
            admit(new)
        case 4...5:
            // One drain at a time, so that five replicas still fit after a machine's death.
            record("drain", host.name)
            for other in members {
                let isDraining = other === host && memberCount > 6
                simulation.commit(DrainNode { ($0.name, $0.isDraining) = (other.name, isDraining) })
            }
        case 6:
            let count = simulation.random.coinFlip() ? 3 : 5
            record("resize", name)
            simulation.commit(
                PutNamespace { ($0.name, $0.isUpdate, $0.replicaCount) = (name, true, count) })
        default:
            var nodes = members.map(\.name)
            while nodes.count > 3 { nodes.remove(at: simulation.random.below(nodes.count)) }
            record("requestedMove", name)
            simulation.commit(
                PutNamespace { ($0.name, $0.isUpdate, $0.nodes) = (name, true, nodes) })
        }
    }

    // MARK: Faults

    private func drawDowntime() -> Instant.TimeAmount {
        simulation.random.logUniform(.milliseconds(100), .seconds(12))
    }

    private func crash(_ host: SimulatedHost) {
        host.stop(losesPower: simulation.random.coinFlip())
        simulation.after(drawDowntime()) { host.start() }
    }

    private func injectFault() {
        let host = simulation.random.pick(members)
        switch simulation.random.below(12) {
        case 0...3:
            record("crash", host.name)
            crash(host)
        case 4:
            record("zoneFailure", "z\(host.zone)")
            for other in members where other.zone == host.zone { crash(other) }
        case 5...6:
            let partition = simulation.random.below(1 << PlacementSimulation.hostCount)
            record("partition", "\(partition)")
            simulation.network.partition = partition
            simulation.after(drawDowntime()) { [simulation] in
                if simulation.network.partition == partition { simulation.network.partition = 0 }
            }
        case 7:
            record("rootFailure")
            simulation.rootLeader = nil
            simulation.after(drawDowntime()) { self.simulation.rootLeader = host.index }
        case 8...10: loseData(of: host)
        default: loseGroup()
        }
    }

    private func loseData(of host: SimulatedHost) {
        guard !hasLostData else { return }
        (hasLostData, host.isDead) = (true, simulation.random.coinFlip())
        record(host.isDead ? "death" : "lostDisk", host.name)
        // A founder with an empty log does not vote, so such a group may now lack a quorum.
        let empty = members.filter { $0 !== host }.flatMap(\.slots).filter {
            $0.replica.rawValue <= 3 && !$0.machine.directory.hasDurableEntries
        }
        for slot in host.slots where slot.machine.directory.hasDurableEntries {
            if empty.contains(where: { $0.group == slot.group }) { lostGroups.insert(slot.group) }
        }
        crash(host)
        host.erase()
    }

    /// Erases every directory of a group, which must then stay unavailable.
    private func loseGroup() {
        guard let namespace = namespaces.first(where: \.isSettled) else { return }
        record("lostGroup", namespace.name)
        lostGroups.insert(namespace.group)
        for host in members where host.slots.contains(where: { $0.group == namespace.group }) {
            crash(host)
            host.erase(namespace.group)
        }
    }

    private func heal() {
        simulation.trace("the network heals")
        (simulation.network.partition, simulation.network.lossPerMillion) = (0, 0)
        simulation.rootLeader = simulation.rootLeader ?? 0
        for host in members { host.start() }
        // A creation needs all of its nodes.
        for namespace in namespaces
        where lostGroups.contains(namespace.group)
            || !namespace.isReady && namespace.replicas.contains(where: { simulation.host($0.node).isDead })
        {
            simulation.commit(DeleteNamespace { $0.name = namespace.name })
        }
        PlacementRecovery(simulation).begin()
    }
}
