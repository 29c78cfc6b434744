import Testing

@testable import Simulator

@Suite struct PlacementTests {
    @Test(arguments: UInt64(1)...2) func `a placement seed passes and reproduces the same run`(seed: UInt64) {
        let (first, second) = (PlacementSimulation(seed: seed).run(), PlacementSimulation(seed: seed).run())
        #expect(first.violation == nil && first.statistics.completed > 0)
        #expect(first.hash == second.hash)
    }
}
