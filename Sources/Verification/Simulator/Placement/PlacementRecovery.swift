import Consensus
import NodeCore
import Primitives
import Replication
import Store

/// The end of a run of the `placement` profile, which checks the liveness invariants P4 and P5.
final class PlacementRecovery {
    private static let failoverLimit = Instant.TimeAmount.seconds(3)
    /// Two minutes of polling.
    private static let settleTries: Int = 480

    private unowned let simulation: PlacementSimulation

    init(_ simulation: PlacementSimulation) { self.simulation = simulation }

    private var namespaces: [Namespace] { simulation.latest.namespaces }

    func begin() {
        simulation.wait(until: placementViolation, tries: Self.settleTries) { [self] in
            RollingReplacement(simulation, then: becomeIdle).begin()
        }
    }

    private func becomeIdle() {
        simulation.wait(until: placementViolation, tries: Self.settleTries) { [self] in
            simulation.isIdle = true
            simulation.wait(until: quiescenceViolation, then: freezeLeader)
        }
    }

    private func placementViolation() -> Violation? {
        unsettledReason().map { Violation(invariant: "P4", details: "two minutes after healing, \($0)") }
    }

    private func unsettledReason() -> String? {
        for namespace in namespaces {
            guard namespace.isSettled else { return "\(namespace.name) has not settled" }
            for host in namespace.replicas.map({ simulation.host($0.node) })
            where host.isDead || simulation.catalogue.keyspace.placement(of: host.id).isDraining {
                return "\(namespace.name) still has a replica on \(host.name)"
            }
            let (ids, processes) = (namespace.replicas.map(\.id), simulation.processes(of: namespace.group))
            let isComplete = processes.allSatisfy {
                $0.node.replica.configuration.voters == ids && $0.isServing && !$0.node.replica.raft.abstains
            }
            guard isComplete, processes.count == ids.count else {
                return "the voters of \(namespace.name) differ from the catalogue"
            }
        }
        guard simulation.hosts.flatMap(\.slots).count == namespaces.flatMap(\.replicas).count else {
            return "an obsolete directory remains"
        }
        return simulation.nextMoves().first.map { "\($0.name) is still being moved" }
    }

    private func quiescenceViolation() -> Violation? {
        simulation.processes.first { !$0.node.replica.raft.isQuiescent }.map {
            Violation(invariant: "P5", details: "\($0.summary) does not become quiescent")
        }
    }

    /// Stops a quiescent leader without closing its connections, and writes through one of its followers.
    private func freezeLeader() {
        guard let group = namespaces.first?.group,
            let leader = simulation.processes(of: group).first(where: \.isLeader)
        else { return simulation.isOver = true }
        simulation.statistics.count("frozenLeader")
        simulation.hosts[leader.machine.index].stop(losesPower: true)
        let follower = simulation.random.pick(simulation.processes(of: group))
        write(at: follower)
        simulation.after(Self.failoverLimit) { [simulation] in
            simulation.fail(
                Violation(invariant: "P5", details: "\(follower.summary) commits no write within 3 s"))
        }
    }

    private func write(at process: NodeProcess) {
        simulation.write(simulation.drawPut(), at: process) { [self] outcome in
            guard outcome == nil else { return simulation.isOver = true }
            simulation.after(.milliseconds(10)) { self.write(at: process) }
        }
    }
}
