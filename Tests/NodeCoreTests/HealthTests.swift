import Primitives
import Replication
import Testing

struct HealthTests {
    private var monitor = ProgressMonitor()
    private var now = Instant.zero + .seconds(100)
    private var cpuTime = Instant.TimeAmount.zero

    /// Repeats one second's measurements, which are in milliseconds.
    private mutating func run(seconds: Int, syncs: [Int] = [], delays: [Int] = [], cpu: Int = 0) -> NodeHealth
    {
        for _ in 0..<seconds {
            now = now + .seconds(1)
            cpuTime = cpuTime + .milliseconds(cpu)
            for sync in syncs { monitor.recordSync(.milliseconds(sync)) }
            for delay in delays { monitor.recordDelay(.milliseconds(delay), at: now) }
            monitor.sample(at: now, cpuTime: cpuTime)
        }
        return monitor.health
    }

    private func nodes(_ numbers: UInt64...) -> Set<NodeID> { Set(numbers.map { NodeID($0) }) }

    @Test mutating func `many fast syncs do not hide a disk that has become slow`() {
        #expect(run(seconds: 30, syncs: Array(repeating: 1, count: 900)) == .healthy)
        #expect(run(seconds: 1, syncs: [5_000]) == .healthy)
        #expect(run(seconds: 10, syncs: [150]) == .slow)
        #expect(run(seconds: 6, syncs: [500]) == .degraded)
        #expect(run(seconds: 8, syncs: [1]) == .degraded)
        #expect(run(seconds: 12, syncs: [1]) == .healthy)
    }

    @Test mutating func `a busy node counts as slow before an idle one with the same disk is degraded`() {
        #expect(run(seconds: 10, syncs: [1]) == .healthy)
        #expect(run(seconds: 3, syncs: [500]) == .slow)
    }

    @Test mutating func `neither one pause nor hard work is starvation`() {
        #expect(run(seconds: 1, delays: [20_000]) == .healthy)
        #expect(run(seconds: 10) == .healthy)
        #expect(run(seconds: 10, delays: [300, 300, 300], cpu: 950) == .healthy)
        #expect(run(seconds: 5, delays: [300, 300, 300], cpu: 50) == .degraded)
    }

    @Test func `a node is an outlier only beside healthy peers`() {
        func outliers(slow: Set<NodeID>) -> Set<NodeID> {
            SlowNodes(slow: slow, degraded: nodes(4))
                .outliers(groups: [nodes(1, 2, 3), nodes(4, 5, 6), nodes(4)].map(Array.init), memberCount: 9)
        }
        #expect(outliers(slow: nodes(1)) == nodes(4))
        #expect(outliers(slow: nodes(5)).isEmpty)
        #expect(outliers(slow: nodes(1, 7, 8, 9)).isEmpty)
    }

    @Test func `a slow first start is no outage`() {
        var history = OutageHistory()
        history.update(down: nodes(4, 5), unseen: nodes(4), at: now)
        #expect(history.unstable == nodes(4, 5))
        history.update(down: [], at: now + .seconds(5))
        #expect(history.unstable == nodes(5))
    }

    @Test func `the outages of a flapping node add up, but it is never dead`() {
        var history = OutageHistory()
        for second in 0..<36 {
            history.update(down: second % 9 < 7 ? nodes(4, 5) : nodes(5), at: now + .seconds(second))
        }
        let end = now + .seconds(35)
        #expect(history.downtimes(at: end) == [NodeID(4): .seconds(28), NodeID(5): .seconds(35)])
        #expect(history.nodes(downFor: .seconds(10), at: end) == [NodeID(5)])
        #expect(history.flapping == [NodeID(4): 4])
        history.update(down: nodes(5), at: end + .seconds(15))
        #expect(history.unstable == nodes(5))
    }
}
