import Consensus
import Primitives
import Replication
import Testing

@testable import Simulator

/// Sabotages a cluster to test that the liveness phase detects a lack of progress.
@Suite struct LivenessTests {
    /// Sabotages the cluster once, in the first turn in which `condition` holds.
    private final class Saboteur: Observer {
        private let condition: (Simulation) -> Bool
        private let harm: (Simulation) -> Void
        private(set) var hasActed = false

        init(when condition: @escaping (Simulation) -> Bool, harm: @escaping (Simulation) -> Void) {
            self.condition = condition
            self.harm = harm
        }

        func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation) {
            guard !hasActed, case .turn = step.payload, condition(simulation) else { return }
            hasActed = true
            harm(simulation)
        }
    }

    /// Runs three nodes without faults for half a second, and then applies the given sabotage.
    private func verdict(
        transfer: Bool = false, cut: Bool = false, ordeal: MachineFault? = nil, _ saboteur: Saboteur?
    ) -> (violation: Violation?, at: Instant) {
        var reduction = Reduction()
        reduction.safety = .milliseconds(500)
        var plan = Plan(seed: 1, profile: .lite, reduction: reduction)
        plan.faults = []
        plan.healthyNodes = [0, 1, 2]
        (plan.endsWithTransfer, plan.endsWithLinkCut) = (transfer, cut)
        plan.machineFault = ordeal
        let outcome = Simulation(plan: plan, observers: saboteur.map { [$0] } ?? []).run()
        return (outcome.violation, outcome.at)
    }

    private static func cutEverything(_ simulation: Simulation) {
        for link in simulation.network.links.indices { simulation.network.links[link].cuts += 1 }
    }

    private static func isolate(_ index: Int, _ simulation: Simulation) {
        for other in simulation.nodes.indices where other != index {
            for link in [
                simulation.network.linkIndex(index, other), simulation.network.linkIndex(other, index),
            ] {
                simulation.network.links[link].cuts += 1
            }
        }
    }

    @Test func `an undisturbed cluster passes, including the final leadership transfer and link cut`() {
        let found = verdict(transfer: true, cut: true, nil)
        #expect(found.violation == nil)
        #expect(found.at < Instant.zero + .seconds(15))
    }

    @Test func `V8: detects a cluster-wide outage during a single machine's fault`() {
        let ordeal = MachineFault(kind: .vanishes, affectsLeader: true)
        #expect(verdict(ordeal: ordeal, nil).violation == nil)
        let saboteur = Saboteur(when: { $0.progress.machineFault != nil }, harm: Self.cutEverything)
        #expect(verdict(ordeal: ordeal, saboteur).violation?.invariant == "V8")
    }

    @Test func `V1: detects a cluster that elects no leader`() {
        let saboteur = Saboteur(when: { $0.phase == .liveness }, harm: Self.cutEverything)
        let found = verdict(saboteur)
        #expect(saboteur.hasActed)
        #expect(found.violation?.invariant == "V1")
        #expect(found.violation?.details.contains("no leader within ten election timeouts") == true)
    }

    @Test func `V2: detects clients that get no responses`() {
        let saboteur = Saboteur(when: { $0.phase == .settling }) { simulation in
            for node in simulation.nodes { node.clientPartitions += 1 }
        }
        let found = verdict(saboteur)
        #expect(saboteur.hasActed)
        #expect(found.violation?.invariant == "V2")
    }

    @Test func `V2 or V3: detects a node that does not catch up`() {
        // The node hears from its leader and clients reach the others, but its disk never completes a write.
        let saboteur = Saboteur(when: { $0.phase == .settling }) { simulation in
            guard let leader = simulation.leader else { return }
            simulation.nodes[(leader.index + 1) % 3].diskStallsUntil = .max / 2
        }
        let found = verdict(saboteur)
        #expect(saboteur.hasActed)
        #expect(["V2", "V3"].contains(found.violation?.invariant ?? ""))
        #expect(found.at > Instant.zero + .seconds(40))
    }

    @Test func `V1: detects a leadership transfer whose target does not become leader`() {
        let saboteur = Saboteur(when: { $0.progress.check?.kind == .transfer }) { simulation in
            guard let target = simulation.progress.check?.leader else { return }
            Self.isolate(target, simulation)
        }
        let found = verdict(transfer: true, saboteur)
        #expect(saboteur.hasActed)
        #expect(found.violation?.invariant == "V1")
        #expect(found.violation?.details.contains("did not become leader after a transfer") == true)
    }

    @Test func `V4: detects a leader that loses leadership during the single-link cut`() {
        let saboteur = Saboteur(when: { $0.progress.check?.kind == .cut }) { simulation in
            guard let leader = simulation.progress.check?.leader else { return }
            Self.isolate(leader, simulation)
        }
        let found = verdict(cut: true, saboteur)
        #expect(saboteur.hasActed)
        #expect(found.violation?.invariant == "V4")
    }
}
