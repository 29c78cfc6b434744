import Primitives
import Testing

@testable import Replication

struct DistantLinkTests {
    private func note(_ number: UInt64, bytes: Int = 1) -> PeerMessage {
        let id = RequestID(high: 0, low: number)
        let body = [UInt8](repeating: 0, count: bytes)
        return .inbox(InboxMessage(sender: "n1", recipient: "n2", channel: "c", id: id, body: body))
    }

    @Test(arguments: [(1, 1, 3), (150, 1, 64), (150, 64 << 10, 24), (150, 1 << 20, 2)])
    func `a distant peer has more requests in flight`(
        roundTrip: Int, bytes: Int, expected: Int
    ) {
        var link = PeerLink(NodeID(2))
        let now = Instant.zero + .milliseconds(roundTrip)
        _ = link.enqueue(note(1), at: .zero)
        let first = link.nextBatch(at: .zero)
        link.responded(first?.batch ?? 0, at: now)
        for number in UInt64(2)...100 {
            _ = link.enqueue(note(number, bytes: bytes), at: now)
            _ = link.nextBatch(at: now)
        }
        #expect(link.inFlight.count == expected)
    }
}
