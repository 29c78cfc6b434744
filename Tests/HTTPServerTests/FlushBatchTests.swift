import Primitives
import Testing

@testable import Transport

@Suite struct FlushBatchTests {
    @Test(arguments: [(1, 0), (127, 0), (200, 12), (20_000, 20)])
    func `only a large batch delays the next, and for a bounded time`(streams: Int, milliseconds: Int) {
        var batch = FlushBatch()
        let now = Instant.zero + .seconds(1)
        let due = now + .milliseconds(milliseconds)
        for slot in 0..<streams { batch.append(ConnectionID(slot: UInt32(slot), generation: 1)) }
        let first = batch.take(at: now)
        batch.append(first[0])
        #expect(first.count == streams && max(now, batch.deadline) == due)
        let counts = [batch.take(at: now).count, batch.take(at: due).count]
        #expect(counts == (milliseconds == 0 ? [1, 0] : [0, 1]))
        #expect(batch.deadline == .never)
    }
}
