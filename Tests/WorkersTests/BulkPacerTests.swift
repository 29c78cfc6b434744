import Primitives
import Synchronization
import Testing

@testable import Platform

@Suite struct BulkPacerTests {
    private final class Node: Sendable {
        let cpuWait = Mutex<Instant.TimeAmount?>(.zero)

        func pacer() -> BulkPacer { BulkPacer(at: .zero) { self.cpuWait.withLock { $0 } } }
        func wait(_ time: Instant.TimeAmount) { cpuWait.withLock { $0 = $0.map { $0 + time } } }
    }

    private func second(_ count: Int) -> Instant { .zero + .seconds(count) }

    /// The pause after 4 MiB, in milliseconds.
    private func pause(_ pacer: BulkPacer, at time: Instant) -> Int {
        Int((pacer.reserve(4 << 20, at: time) - time).milliseconds)
    }

    @Test("all transfers share one rate")
    func sharedRate() {
        let pacer = Node().pacer()
        let ends = (0..<4).map { _ in pacer.reserve(64 << 20, at: .zero) }
        #expect(ends == [250, 500, 750, 1_000].map { Instant.zero + .milliseconds($0) })
    }

    @Test("the rate falls to its minimum under congestion, and recovers afterwards")
    func congestion() {
        let node = Node()
        let pacer = node.pacer()
        let congested = (1...5).map { time in
            node.wait(.milliseconds(60))
            return pause(pacer, at: second(time))
        }
        #expect(congested == [62, 250, 1_000, 1_000, 1_000])
        let calm = (6...12).map { time in
            node.wait(.milliseconds(40))
            return pause(pacer, at: second(time))
        }
        #expect(calm == [500, 250, 125, 62, 31, 15, 15])
    }

    @Test("a transfer on a node that has been congested for long starts slowly")
    func slowStart() {
        let node = Node()
        let pacer = node.pacer()
        node.wait(.seconds(360))
        #expect(pause(pacer, at: second(3_600)) == 1_000)
        #expect(pause(pacer, at: second(7_200)) == 15)
    }

    @Test("all computations share a quarter of a core, and less beside a slowed transfer")
    func computations() {
        let node = Node()
        let pacer = node.pacer()
        func step(at milliseconds: Int) -> Int {
            let start = Instant.zero + .milliseconds(milliseconds)
            return Int(
                (pacer.pause(afterStepFrom: start, to: start + .milliseconds(1)) - Instant.zero).milliseconds)
        }
        #expect([0, 1, 2].map(step) == [4, 8, 12])
        node.wait(.seconds(5))
        _ = pause(pacer, at: second(10))
        #expect([10_000, 20_000].map(step) == [10_016, 20_004])
    }

    @Test("a failed sample does not count as congestion")
    func missingStatistics() {
        let node = Node()
        let pacer = node.pacer()
        node.cpuWait.withLock { $0 = nil }
        #expect(pause(pacer, at: second(10)) == 15)
        node.cpuWait.withLock { $0 = .seconds(100) }
        #expect(pause(pacer, at: second(20)) == 15)
    }

    @Test("a cancelled job stops waiting", .timeLimit(.minutes(1)))
    func cancellation() {
        var checks = 0
        BulkPacer().wait(after: 1 << 40) {
            checks += 1
            return checks == 2
        }
        #expect(checks == 2)
    }
}
