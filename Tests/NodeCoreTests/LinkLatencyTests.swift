import Primitives
import Testing

@testable import Replication

@Suite struct LinkLatencyTests {
    private func transferTime(after samples: Int...) -> Int64 {
        var latency = LinkLatency()
        for sample in samples { latency.record(.milliseconds(sample)) }
        return latency.transferTime(nearby: .milliseconds(500)).milliseconds
    }

    @Test func `a distant peer gets time for slow start`() {
        #expect(transferTime(after: 600, 150, 900) == 1_800)
    }

    @Test func `congestion does not count as distance`() {
        #expect(transferTime(after: 1, 300, 300) == 500)
        #expect(transferTime(after: 2_000) == 500)
    }
}
