import Primitives
import Testing

@testable import Transport

@Suite struct HandshakeQueueTests {
    @Test(arguments: [(0, [1, 4, 2, 3]), (2, [3, 4, 2, 1])])
    func `addresses take turns, and a long queue starts with its newest`(seconds: Int, expected: [UInt32]) {
        var queue = HandshakeQueue()
        for slot: UInt32 in 0...4 {
            queue.append(
                ConnectionID(slot: slot, generation: 1), from: slot < 4 ? "storm" : "quiet", at: .zero)
        }
        var order: [UInt32] = []
        while let id = queue.next(at: .zero + .seconds(seconds), isOpen: { $0.slot > 0 }) {
            order.append(id.slot)
        }
        #expect(order == expected)
    }
}
