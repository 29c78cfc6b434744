import Primitives
import Testing

@testable import Simulator

/// Clusters whose clocks are set incorrectly and then corrected.
struct SetClockTests {
    private func run(_ seed: UInt64) -> Violation? {
        var reduction = Reduction()
        reduction.safety = .seconds(12)
        var plan = Plan(seed: seed, profile: .lite, reduction: reduction)
        plan.healthyNodes = [0, 1, 2]
        func fault(_ milliseconds: Int, lasts: Int, _ target: Target, hours: Int) -> PlannedFault {
            PlannedFault(
                number: 0, at: .zero + .milliseconds(milliseconds), duration: .milliseconds(lasts),
                action: .stepWallClock(target, milliseconds: hours * 3_600_000))
        }
        plan.faults = [
            fault(1_200, lasts: 1_000, .leader(otherwise: 0), hours: 2),
            fault(1_500, lasts: 1_800, .node(1), hours: -1),
            fault(2_800, lasts: 900, .leader(otherwise: 2), hours: 5),
        ]
        return Simulation(plan: plan, observers: [InvariantChecker(seed: seed)]).run().violation
    }

    @Test(arguments: UInt64(1)...4)
    func `the log's time recovers from a wall-clock jump without violating an invariant`(seed: UInt64) {
        #expect(run(seed) == nil)
    }
}
