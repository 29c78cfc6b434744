import Primitives
import Testing

@testable import ReplicaRuntime

@Suite struct StalenessLimitsTests {
    private var limits = StalenessLimits(electionTimeout: .milliseconds(500))

    @Test(arguments: [(nil, 5_000), (1, 2_000), (3_000, 3_000), (60_000, 5_000)] as [(Int?, Int)])
    func `max_lag is clamped between the election timeout and the general limit`(maxLag: Int?, limit: Int) {
        let maxLag = maxLag.map { Instant.TimeAmount.milliseconds($0) }
        #expect(!limits.isExceeded(by: .milliseconds(limit - 1), maxLag: maxLag))
        #expect(limits.isExceeded(by: .milliseconds(limit), maxLag: maxLag))
    }

    @Test mutating func `clients are checked only while the node lags, and not in every turn`() {
        #expect(limits.deadline(currentAsOf: .milliseconds(100)) == .milliseconds(2_100))
        limits.didCheck(at: .milliseconds(2_100))
        #expect(limits.deadline(currentAsOf: .milliseconds(100)) == .milliseconds(2_350))
        #expect(limits.deadline(currentAsOf: .milliseconds(2_200)) == .milliseconds(4_200))
    }
}
