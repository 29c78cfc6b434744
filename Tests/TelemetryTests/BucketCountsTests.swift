import Telemetry
import Testing

@Suite struct BucketCountsTests {
    @Test func `quantiles cover only the observations between two copies`() {
        var metrics = Metrics()
        _ = metrics.histogram("other", help: "Another histogram.")
        let histogram = metrics.histogram("latency", help: "A latency.", bounds: [1, 2, 4])
        metrics.observe(0.5, in: histogram)
        let earlier = metrics.bucketCounts(of: histogram)
        for value in [1.5, 3, 3, 100] { metrics.observe(value, in: histogram) }
        let later = metrics.bucketCounts(of: histogram)
        #expect(later.quantile(0.5, since: earlier) == 3)
        #expect(later.quantile(0.99, since: earlier) == 4)
        #expect(later.quantile(0.5, since: later) == nil)
    }
}
