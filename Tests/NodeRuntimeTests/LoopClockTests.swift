import Primitives
import Testing

@testable import NodeServices

@Suite(.timeLimit(.minutes(1))) struct LoopClockTests {
    @Test(arguments: [(0, false), (50, false), (150, true)])
    func `a loop is busy for a second after it has lacked CPU time`(wait: Int, isBusy: Bool) {
        let clock = LoopClock()
        let start = Instant.zero + .seconds(10)
        let end = start + .milliseconds(250)
        clock.recordCPUWait(.seconds(9), at: start)
        clock.recordCPUWait(.milliseconds(9_000 + wait), at: end)
        #expect(clock.busyUntil == (isBusy ? end + .seconds(1) : .zero))
    }
}
