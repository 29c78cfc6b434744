import Primitives
import Replication
import Testing

@testable import Simulator

@Suite struct DivergenceTests {
    /// Corrupts a node's state during a run without notifying the invariants.
    private final class Vandal: Observer {
        private var hasActed = false

        func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation) {
            guard !hasActed, case .turn = step.payload, simulation.phase == .liveness else { return }
            hasActed = true
            simulation.nodes[0].core?.injectDivergence(1)
        }
    }

    private func plan(seed: UInt64, nodes: Int = 3) -> Plan {
        var reduction = Reduction()
        reduction.safety = .milliseconds(500)
        var plan = Plan(seed: seed, profile: .lite, nodes: nodes, reduction: reduction)
        (plan.faults, plan.healthyNodes) = ([], Array(0..<nodes))
        return plan
    }

    @Test(arguments: [4, 8, 12] as [UInt64]) func `exactly the diverged replica is taken out of service`(
        seed: UInt64
    ) {
        let simulation = Simulation(plan: plan(seed: seed), observers: [InvariantChecker(seed: seed)])
        #expect(simulation.run().violation == nil)
        #expect(simulation.nodes.count { $0.hasDiverged } == 1)
        #expect(simulation.nodes.allSatisfy { $0.hasDiverged == ($0.core?.outOfService != nil) })
    }

    @Test func `when two replicas diverge from each other, neither is taken out of service`() {
        let simulation = Simulation(plan: plan(seed: 4, nodes: 2), observers: [InvariantChecker(seed: 4)])
        #expect(simulation.run().violation == nil)
        #expect(simulation.nodes.contains { $0.core?.consistency.undecided != nil })
        #expect(simulation.nodes.allSatisfy { $0.core?.outOfService == nil })
    }

    @Test func `differing digests on healthy replicas are a violation`() {
        let others = Set(standardInvariants.map(\.name)).subtracting(["I70"])
        let observers: [any Observer] = [Vandal(), InvariantChecker(seed: 4, without: others)]
        #expect(Simulation(plan: plan(seed: 4), observers: observers).run().violation?.invariant == "I70")
    }
}
