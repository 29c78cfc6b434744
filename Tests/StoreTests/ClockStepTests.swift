import Primitives
import Testing

@testable import Store

@Suite struct ClockStepTests {
    private func second(_ number: Int64) -> WallTime { WallTime(milliseconds: number * 1_000) }

    @Test func `only the last 64 steps are kept`() {
        var scene = LockFixture()
        scene.apply(.coordinate(.agree(.newest)))
        for number in 0...Int64(ClockStep.maxCount) {
            scene.keyspace.recordClockStep(from: second(100 * number), to: second(100 * number + 10))
            #expect(scene.keyspace.clockSteps.first?.from == second(number < ClockStep.maxCount ? 0 : 100))
        }
    }

    @Test func `a step at the start is inferred from its correction, unless that is undone too`() {
        var scene = LockFixture()
        for _ in 0..<2 { scene.apply(.coordinate(.agree(.newest))) }
        var start = ClockStep()
        start.index = LogIndex(1)
        start.from = second(100)
        start.to = second(700)
        // The state's time is set back first, and the leader's report is the same step.
        scene.keyspace.recordClockStep(from: second(710), to: second(120))
        scene.keyspace.recordClockStep(from: second(720), to: second(120), undoing: start)
        #expect(scene.keyspace.clockSteps.map(\.milliseconds) == [600_000, -600_000])
        scene.keyspace.recordClockStep(from: second(130), to: second(730))
        #expect(scene.keyspace.clockSteps.map(\.milliseconds) == [-600_000, 600_000])
    }
}
