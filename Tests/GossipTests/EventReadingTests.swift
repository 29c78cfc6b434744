import Primitives
import Testing

@testable import Messaging

@Suite struct EventReadingTests {
    /// A node with a store of four events.
    private struct Node {
        var gossip: EventGossip
        var now: Instant = .zero

        init() {
            var options: EventOptions = EventOptions()
            options.maxEvents = 4
            gossip = EventGossip(
                localID: NodeID(1), process: 1, peers: [NodeID(2), NodeID(3)], options: options, seed: 1,
                at: .zero)
        }

        mutating func receive(_ message: EventMessage) {
            var effects: [EventGossip.Effect] = []
            gossip.receive(message.encode()[...], from: NodeID(2), at: now, into: &effects)
        }

        mutating func receive(_ ids: String..., topic: String = "t") throws {
            for text in ids {
                let fragment: EventFragment = EventFragment(
                    id: try #require(EventID(text)), topic: topic, ttl: .seconds(60), age: .zero, hops: 0,
                    length: 1, part: 0, bytes: [1])
                receive(.part(fragment))
            }
        }

        mutating func wait(seconds: Int) {
            var effects: [EventGossip.Effect] = []
            for _ in 0..<seconds * 5 {
                now = now + .milliseconds(200)
                gossip.wake(at: now, into: &effects)
            }
        }

        func read(_ cursor: inout EventCursor, topic: String? = nil, limit: Int = 100) -> [String] {
            let page: EventPage = gossip.read(topic: topic, after: cursor, limit: limit, at: now)
            #expect(EventCursor(page.cursor.description) == page.cursor)
            cursor = page.cursor
            return page.items.map { if case .event(let event) = $0.item { "\(event.id)" } else { "gap" } }
        }

        func list(topic: String? = nil) -> [String] {
            var cursor: EventCursor = EventCursor()
            return read(&cursor, topic: topic)
        }
    }

    private var node: Node = Node()
    private var cursor: EventCursor = EventCursor()

    @Test mutating func `a cursor resumes at a node with another order`() throws {
        var other: Node = Node()
        try node.receive("2-5-1", "2-5-2", "3-5-1")
        try other.receive("3-5-1", "2-5-2", "2-5-1")
        #expect(node.read(&cursor, limit: 1) == ["2-5-1"])
        #expect(other.read(&cursor) == ["3-5-1", "2-5-2"])
        #expect(node.read(&cursor).isEmpty && Node().read(&cursor).isEmpty)
        #expect(cursor.description == "e2-5-2.3-5-1")
    }

    @Test mutating func `a process that only the reader knows is a gap`() throws {
        try node.receive("2-5-1")
        _ = node.read(&cursor)
        var restarted: Node = Node()
        try restarted.receive("2-6-1")
        #expect(restarted.read(&cursor) == ["gap", "2-6-1"] && restarted.read(&cursor).isEmpty)
    }

    @Test(arguments: [false, true])
    mutating func `the events of an earlier process are a gap unless a peer has them`(isKept: Bool) throws {
        #expect(node.read(&cursor).isEmpty)
        node.gossip.expectEvents(through: try #require(EventID("1-0-1")), at: .zero)
        if isKept { try node.receive("1-0-1") }
        node.wait(seconds: 6)
        #expect(node.read(&cursor) == [isKept ? "1-0-1" : "gap"])
    }

    @Test mutating func `an abandoned event is announced to peers, and accepted if one has it`() throws {
        var peer: Node = Node()
        _ = peer.read(&cursor)
        node.gossip.expectEvents(through: try #require(EventID("1-0-1")), at: .zero)
        node.wait(seconds: 6)
        var effects: [EventGossip.Effect] = []
        node.gossip.sendDigest(to: NodeID(2), wantsReply: false, into: &effects)
        for case .send(_, let payload) in effects { peer.receive(try EventMessage(payload[...])) }
        peer.wait(seconds: 6)
        #expect(peer.read(&cursor) == ["gap"])
        try node.receive("1-0-1")
        #expect(node.list() == ["1-0-1"])
    }

    @Test mutating func `an eviction is a gap only for the readers that lose an event`() throws {
        try node.receive("2-5-1")
        #expect(node.read(&cursor) == ["2-5-1"])
        var (quiet, current): (EventCursor, EventCursor) = (cursor, cursor)
        try node.receive("2-5-2", "2-5-3")
        _ = node.read(&current)
        try node.receive("2-5-4", "2-5-5", "2-5-6")
        #expect(node.read(&cursor) == ["gap", "2-5-3", "2-5-4", "2-5-5", "2-5-6"])
        #expect(node.read(&cursor).isEmpty && node.read(&quiet, topic: "other").isEmpty)
        #expect(node.read(&current) == ["2-5-4", "2-5-5", "2-5-6"])
        #expect(node.list().first == "gap" && node.list(topic: "other").isEmpty)
    }

    @Test mutating func `an event that expires unread is a gap, except for a new reader`() throws {
        #expect(node.read(&cursor).isEmpty)
        try node.receive("2-5-1")
        node.wait(seconds: 61)
        #expect(node.read(&cursor) == ["gap"] && node.list().isEmpty)
    }

    @Test mutating func `an event waits for its predecessor, and then follows a gap`() throws {
        try node.receive("2-5-1", "2-5-3")
        node.wait(seconds: 4)
        #expect(node.read(&cursor) == ["2-5-1"])
        node.wait(seconds: 2)
        #expect(node.read(&cursor) == ["gap", "2-5-3"])
        try node.receive("2-5-2")
        #expect(node.read(&cursor).isEmpty && node.list() == ["2-5-1", "2-5-2", "2-5-3"])
    }

    @Test mutating func `a digest reveals the loss of an origin's last events`() throws {
        try node.receive("2-5-1")
        _ = node.read(&cursor)
        var seen: SeenCounters = SeenCounters()
        seen.formUnion(1...9)
        let stream: EventStream = EventStream(origin: NodeID(2), process: 5)
        node.receive(
            .digest(EventDigest(wantsReply: false, first: .first, last: .last, streams: [(stream, seen)])))
        node.wait(seconds: 6)
        #expect(node.read(&cursor) == ["gap"] && cursor.description == "e2-5-9")
    }

    @Test mutating func `a reader that has missed forgotten processes gets a gap`() throws {
        try node.receive("2-1-1")
        _ = node.read(&cursor)
        var current: EventCursor = cursor
        for process in 2...11 {
            try node.receive("2-\(String(process, radix: 16))-1", topic: "other")
            #expect(node.read(&current).count == 1)
            node.wait(seconds: 61)
        }
        #expect(node.read(&cursor, topic: "t") == ["gap"])
        #expect(node.read(&current).isEmpty && current.counters.count == 8)
    }

    @Test mutating func `an event ID continues in this node's order`() throws {
        try node.receive("3-5-1", "2-5-1", "3-5-2", "2-5-2")
        var start = node.gossip.cursor(after: try #require(EventID("2-5-1")))
        #expect(node.read(&start.cursor) == ["3-5-2", "2-5-2"] && start.isKnown)
        start = node.gossip.cursor(after: try #require(EventID("2-9-1")))
        #expect(node.read(&start.cursor).count == 4 && !start.isKnown)
    }

    @Test(arguments: ["", "x", "e.", "e1-2", "e2-5-1.1-5-1", "e1-5-1_", "e1-5-1_1_1", "p45", "1-5-1"])
    func `other text is not a cursor`(text: String) { #expect(EventCursor(text) == nil) }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func `a reader that keeps changing nodes gets every event once`(seed: UInt64) throws {
        let network: SimulatedNetwork = SimulatedNetwork(5, seed: seed)
        (network.loss, network.duplication, network.reordering) = (0.3, 0.3, 0.3)
        var (cursor, published, read): (EventCursor, [EventID], [EventID]) = (EventCursor(), [], [])
        for step in 0..<400 {
            if step < 200 { published.append(try network.publish(step % 3)) }
            if step == 100 { network.restart(4) }
            network.run(for: .milliseconds(100))
            let page: EventPage = network.nodes[step % 5].events.read(
                topic: nil, after: cursor, limit: 3, at: network.now)
            cursor = page.cursor
            for (item, _) in page.items {
                if case .event(let event) = item { read.append(event.id) } else { Issue.record("a gap") }
            }
        }
        #expect(read.sorted() == published.sorted())
    }
}
