import Messaging
import Primitives
import Testing

@testable import NodeServices

@Suite struct LinkLayerTests {
    private let first = NodeID(1)
    private let second = NodeID(2)
    private var now = Instant.zero + .seconds(1)

    private mutating func exchange(_ one: LinkLayer, _ two: LinkLayer, isLost: Bool = false) {
        for _ in 0..<300 {
            now = now + .milliseconds(10)
            for (from, id, to) in [(one, first, two), (two, second, one)] {
                from.wake(at: now)
                from.flush(at: now)
                for payload in from.takePayloads() where !isLost {
                    to.receive(payload.content[...], from: id, at: now)
                }
            }
        }
    }

    @Test mutating func `the first message to a restarted peer arrives`() throws {
        let sender = LinkLayer(localID: first, peers: [second], process: 1, at: now)
        _ = try sender.send([1], to: second, on: .perfect, expires: now + .seconds(60), at: now)
        exchange(sender, LinkLayer(localID: second, peers: [first], process: 1, at: now))

        let restarted = LinkLayer(localID: second, peers: [first], process: 2, at: now)
        exchange(sender, restarted, isLost: true)
        exchange(sender, restarted)
        _ = try sender.send([2], to: second, on: .perfect, expires: now + .seconds(60), at: now)
        exchange(sender, restarted)
        let received = restarted.takeEvents().compactMap { event in
            if case .message(let bytes, _, _) = event { bytes } else { nil }
        }
        #expect(received == [[2]])
    }
}
