import Consensus
import Primitives
import Replication
import Testing

@testable import Simulator

/// Properties of randomly generated plans.
@Suite struct SceneTests {
    @Test func `plans include every kind of fault, and often include scenes`() {
        var kinds: Set<String> = []
        var withScenes = 0
        for seed in UInt64(1)...150 {
            let plan = Plan(seed: seed, profile: .std)
            if plan.families.contains(.scenes) { withScenes += 1 }
            for fault in plan.faults {
                kinds.insert(fault.action.kind)
                #expect(fault.at >= .zero && fault.duration >= .zero, "seed \(seed): \(fault)")
            }
            #expect(plan.faults.map(\.number) == Array(plan.faults.indices), "seed \(seed)")
        }
        #expect((75...135).contains(withScenes))
        let expected: Set<String> = [
            "kill", "power cut", "crash at disk operation", "mass crash", "pause", "disk thread stall",
            "node loop stall", "slow disk", "full disk", "disk error", "damage", "wall clock step", "drift",
            "transfer", "partition", "flapping", "clog", "reset", "loss", "delay", "clients cut off",
            "repeats", "rush",
            "lost disk", "older copy",
        ]
        #expect(kinds == expected)
    }

    @Test func `durable data is damaged on fewer than half of the nodes`() {
        for seed in UInt64(1)...150 {
            let plan = Plan(seed: seed, profile: .std)
            #expect(plan.damageableNodes.count < (plan.nodeCount + 1) / 2, "seed \(seed)")
            #expect(plan.healthyNodes.count > plan.nodeCount / 2, "seed \(seed)")
            for fault in plan.faults {
                switch fault.action {
                case .damage(.node(let index), _), .loseDisk(.node(let index)),
                    .restoreOldDisk(.node(let index)):
                    #expect(plan.damageableNodes.contains(index), "seed \(seed): \(fault)")
                case .damage, .loseDisk, .restoreOldDisk:
                    Issue.record("seed \(seed): \(fault) befalls anybody")
                default: break
                }
            }
        }
    }

    @Test func `an isolated pair of nodes can still reach each other`() {
        var plan = Plan(seed: 1, profile: .lite, nodes: 5)
        plan.faults = [
            PlannedFault(
                number: 0, at: .zero + .milliseconds(10), duration: .seconds(1),
                action: .partition(.isolatePair(.node(3), 4)))
        ]
        final class Look: Observer {
            var cuts: [[Int]] = []
            func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation) {
                guard cuts.isEmpty, case .turn = step.payload, simulation.now > .zero + .milliseconds(20)
                else {
                    return
                }
                for from in 0..<5 {
                    cuts.append((0..<5).filter { simulation.network.isCut(from, $0) })
                }
            }
        }
        let look = Look()
        _ = Simulation(plan: plan, observers: [look]).run()
        // Four positions after n4 is n3.
        #expect(look.cuts == [[2, 3], [2, 3], [0, 1, 4], [0, 1, 4], [2, 3]])
    }

    @Test func `a load spike raises the client request rate only while it lasts`() {
        func operations(_ faults: [FaultAction]) -> Int {
            var plan = Plan(seed: 5, profile: .lite)
            plan.faults = faults.enumerated().map { number, action in
                PlannedFault(number: number, at: .zero + .seconds(2), duration: .seconds(3), action: action)
            }
            return Simulation(plan: plan).run().statistics.operations
        }
        let (calm, hurried) = (operations([]), operations([.loadSpike(factor: 20, impatient: false, nil)]))
        #expect(hurried > 2 * calm)
        #expect(hurried < 40 * calm)
    }

    /// Node 2 loses data while node 3 is down, and the cluster keeps every acknowledged write.
    private static func forget(_ action: FaultAction, seed: UInt64) -> (RunOutcome, Simulation) {
        var plan = Plan(seed: seed, profile: .lite)
        plan.damageableNodes = [1]
        plan.healthyNodes = [0, 1, 2]
        plan.faults = [
            PlannedFault(number: 0, at: .zero + .seconds(2), duration: .seconds(2), action: action),
            PlannedFault(number: 1, at: .zero + .seconds(2), duration: .seconds(2), action: .kill(.node(2))),
        ]
        let simulation = Simulation(plan: plan, observers: [InvariantChecker(seed: seed)])
        return (simulation.run(), simulation)
    }

    @Test(arguments: [FaultAction.loseDisk(.node(1)), .restoreOldDisk(.node(1))])
    func `a node whose disk lost data rejoins and regains its vote`(_ action: FaultAction) {
        var rejoined = 0
        for seed in UInt64(6)...9 {
            let (outcome, simulation) = Self.forget(action, seed: seed)
            #expect(outcome.violation == nil, "seed \(seed)")
            #expect(
                simulation.healthyNodes == [0, 1, 2]
                    && simulation.nodes[1].core?.replica.raft.abstains == false)
            rejoined += outcome.statistics.rejoined
        }
        #expect(rejoined >= 3)
    }
}
