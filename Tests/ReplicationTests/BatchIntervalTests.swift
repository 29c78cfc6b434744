import Primitives
import Testing

@testable import Replication

@Suite struct BatchIntervalTests {
    @Test(arguments: [
        (count: 2, bytes: 100, waits: true), (1, 100, false), (32, 100, false), (2, 1 << 20, false),
    ])
    func `only the small batches of concurrent clients keep the interval`(count: Int, bytes: Int, waits: Bool)
    {
        var batching = Batching(delay: .milliseconds(2))
        batching.minInterval = .milliseconds(50)
        batching.recordBatch(endingAt: LogIndex(40), count: count, bytes: bytes, at: .zero)
        batching.recordCommit(LogIndex(40), at: .zero)
        #expect(batching.holdsWrites(count: 1, at: .zero + .milliseconds(49)) == waits)
        #expect(!batching.holdsWrites(count: 32, at: .zero))
        #expect(!batching.holdsWrites(count: 1, at: .zero + .milliseconds(50)))
    }
}
