import Consensus
import Primitives
import Testing

@testable import Replication

@Suite struct AppliedTailTests {
    @Test func `a burst does not evict the entries that a slower follower needs`() {
        var cache = EntryCache()
        let payload = [UInt8](repeating: 0, count: 1_000)
        cache.append(
            (1...20).map { Entry(index: LogIndex($0), term: Term(1), kind: .command, payload: payload) })
        cache.trimApplied(to: 3_500, applied: LogIndex(5))
        #expect(cache.firstIndex == LogIndex(3))
    }
}
