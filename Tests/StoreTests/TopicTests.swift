import Primitives
import Testing

@testable import Store

extension TimedStore {
    @discardableResult
    fileprivate mutating func publish(_ text: String, to topic: String = "t") -> UInt64 {
        let outcome = apply(.act(Publish { ($0.topic, $0.body) = (topic, Array(text.utf8)) }))
        return outcome.output(PublishedMessage.self)?.offset ?? 0
    }

    fileprivate mutating func retain(milliseconds: Int64 = 1_000_000, bytes: Int = 1 << 20) {
        let put = PutTopic { ($0.topic, $0.milliseconds, $0.maxBytes) = ("t", milliseconds, bytes) }
        #expect(apply(.act(put)).isCoordination)
    }

    @discardableResult
    fileprivate mutating func subscribe(
        _ name: String, _ start: Subscribe.Start = .oldest, after: UInt64? = nil
    )
        -> Outcome
    {
        apply(.act(Subscribe { ($0.topic, $0.subscriber, $0.start, $0.after) = ("t", name, start, after) }))
    }

    fileprivate func read(after offset: UInt64) -> [String] {
        guard let sequence = keyspace.topic("t")?.sequence else { return [] }
        let page = keyspace.page(of: sequence, after: offset, limit: .max, maxBytes: .max)
        return (page.gap == nil ? [] : ["gap"]) + page.messages.map { string($0.body) }
    }

    fileprivate func unread(by name: String) throws -> [String] {
        read(after: try keyspace.subscription(name, to: "t").get().cursor.offset)
    }

    fileprivate var rows: Int { keyspace.memoryUsage[.topics] }
}

private func acknowledge(_ offset: UInt64, by name: String = "a", after: UInt64? = nil) -> AcknowledgeOffset {
    AcknowledgeOffset { ($0.topic, $0.subscriber, $0.offset, $0.after) = ("t", name, offset, after) }
}

@Suite struct TopicTests {
    private var store = TimedStore()

    @Test mutating func `each subscriber has its own cursor, which only moves forward`() throws {
        store.subscribe("a")
        let first = store.publish("1")
        store.subscribe("b")
        store.subscribe("c", .next)
        let second = store.publish("2")
        store.apply(.act(acknowledge(second)))
        store.apply(.act(acknowledge(first)))
        store.subscribe("a")
        #expect(try store.restore())
        #expect(try ["a", "b", "c"].map(store.unread) == [[], ["1", "2"], ["2"]])
        store.subscribe("a", after: first)
        #expect(try store.unread(by: "a") == ["2"])
        let ahead = Outcome.rejected(.topic(.futureOffset(topic: "t", second + 1)))
        #expect(store.apply(.act(acknowledge(second + 1))) == ahead)
        #expect(store.subscribe("a", after: second + 1) == ahead)
    }

    @Test mutating func `only a reader that has missed a message gets a gap`() throws {
        store.retain(bytes: 1_024)
        for name in ["a", "slow"] { store.subscribe(name) }
        for number in 1...20 {
            store.apply(.act(acknowledge(store.publish("\(number)"))))
            #expect(try store.unread(by: "a") == [])
        }
        store.subscribe("new")
        let retained = (14...20).map(String.init)
        #expect(try store.unread(by: "slow") == ["gap"] + retained)
        #expect(try store.unread(by: "new") == retained)
        let sequence = try #require(store.keyspace.topic("t")?.sequence)
        let lag = store.keyspace.lag(after: 0, in: sequence)
        #expect(lag.count == 7 && lag.hasGap && sequence.dropped == 13)
        store.publish(String(repeating: "x", count: 2_000))
        #expect(store.keyspace.topic("t")?.sequence.count == 1)
    }

    @Test mutating func `messages expire after a year, whatever the wall clock says`() {
        let year = Limits.queueMilliseconds
        store.retain(milliseconds: year)
        store.publish("old")
        store.clockOffset = 2 * year
        store.advance(year)
        store.publish("new")
        #expect(store.read(after: 0) == ["old", "new"])
        store.advance(year / 16)
        #expect(store.read(after: 0) == ["gap", "new"])
        store.advance(2 * year)
        #expect(store.read(after: 0) == ["gap"])
        #expect(store.deadlines.isEmpty)
    }

    @Test mutating func `a long removal continues in later commands, and frees all rows`() throws {
        store.subscribe("a")
        for number in 1...3 * Limits.sweepCount { store.publish("\(number)") }
        store.retain(bytes: 100_000)
        #expect(store.keyspace.topic("t")?.sequence.dropped == Limits.sweepCount)
        store.advance(10)
        #expect(store.keyspace.topic("t")?.sequence.bytes ?? .max <= 100_000)
        store.apply(.act(DeleteTopic { $0.topic = "t" }))
        #expect(store.rows > 0)
        #expect(try store.restore())
        store.advance(10)
        #expect(store.rows == 0 && store.deadlines.isEmpty)
    }

    @Test mutating func `an offset of a deleted topic skips nothing in the next one`() throws {
        let old = (1...5).map { store.publish("\($0)") }
        store.apply(.act(DeleteTopic { $0.topic = "t" }))
        store.subscribe("a")
        store.publish("new")
        store.apply(.act(acknowledge(old[4])))
        #expect(try store.unread(by: "a") == ["new"])
        #expect(store.read(after: old[2]) == ["gap", "new"])
        #expect(store.read(after: 0) == ["new"])
    }

    @Test mutating func `a transaction consumes, writes and publishes once`() throws {
        store.subscribe("a")
        let start = try store.keyspace.subscription("a", to: "t").get().cursor.offset
        let offsets = (1...3).map { store.publish("\($0)") }
        func step(_ action: AcknowledgeOffset) -> Bool {
            let steps: [Transaction.Step] = [
                .topic(TopicStep(.publish(Publish { $0.topic = "out" }))), .increment(key: [1], by: 1),
                .topic(TopicStep(.acknowledge(action))),
            ]
            if case .transaction = store.apply(.transaction(Transaction(then: steps))) { return true }
            return false
        }
        #expect(!step(acknowledge(offsets[1])))
        #expect(step(acknowledge(offsets[0])))
        #expect(!step(acknowledge(offsets[0])))
        #expect(!step(acknowledge(offsets[2], after: start)))
        #expect(!step(acknowledge(offsets[0], after: offsets[0])))
        #expect(step(acknowledge(offsets[2], after: offsets[0])))
        #expect(store.keyspace.topic("out")?.sequence.count == 2)
        #expect(try store.keyspace.get([1]).get()?.value == Array("2".utf8))
    }

    @Test mutating func `the first reply wins, and leaves with its request`() throws {
        let plain = store.publish("no request")
        let outcome = store.apply(.act(PublishRequest { $0.message.topic = "t" }))
        let request = try #require(outcome.output(PublishedRequest.self))
        #expect(request.answered(in: store.keyspace) == nil)
        func reply(_ byte: UInt8, to offset: UInt64) -> Bool? {
            store.apply(.act(PublishReply { ($0.topic, $0.offset, $0.body) = ("t", offset, [byte]) }))
                .output(PublishedReply.self)?.isNew
        }
        #expect(
            [reply(1, to: plain), reply(2, to: request.offset), reply(3, to: request.offset)] == [
                nil, true, false,
            ])
        #expect(request.answered(in: store.keyspace)?.reply == [2])
        #expect(store.changed.contains(.reply(to: request.offset)))
        store.advance(8 * 86_400_000)
        #expect(request.answered(in: store.keyspace) == nil)
        #expect(store.keyspace.topic("t")?.sequence.bytes == 0)
    }

    @Test func `a cluster with older members takes nothing that they cannot decode`() throws {
        let grant = try #require(Grant([.read], to: "app/topics:t"))
        let nested = Transaction(then: [], otherwise: [.topic(TopicStep(.publish(Publish())))])
        let operations: [Store.Operation] = [
            .act(Subscribe()), .act(PutRole { $0.grants = [grant] }),
            .act(CreateToken { $0.token.scope = grant }),
            .transaction(Transaction(then: [.transaction(nested)])),
        ]
        let old = Keyspace(level: .oldestServed)
        #expect(operations.allSatisfy { old.lacksSupport(forSequencesIn: $0) })
        #expect(!operations.contains { store.keyspace.lacksSupport(forSequencesIn: $0) })
        #expect(!old.lacksSupport(forSequencesIn: .act(PutRole { $0.grants = [.everything] })))
    }
}
