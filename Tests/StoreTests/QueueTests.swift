import Primitives
import Testing

@testable import Store

@Suite struct QueueTests {
    private func rejection(_ outcome: Outcome) -> QueueRejection? {
        guard case .rejected(.coordination(.queue(let rejection))) = outcome else { return nil }
        return rejection
    }

    @Test func `messages are delivered in log order, each to one receiver`() {
        var store = TimedStore()
        for text in ["a", "b", "c"] { store.enqueue("mail", text) }
        #expect(store.counts("mail") == "3/0/0")
        let first = store.receive("mail")
        #expect(first.map(\.text) == ["a"] && first[0].attempt == 1)
        let rest = store.receive("mail", 5)
        #expect(rest.map(\.text) == ["b", "c"])
        #expect(store.receive("mail").isEmpty && store.counts("mail") == "0/3/0")
        #expect(
            store.queue(.acknowledge("mail", first[0].receipt!))
                == .coordinated(.queue(.acknowledged(first[0].id))))
        #expect(
            rejection(store.queue(.acknowledge("mail", first[0].receipt!)))
                == .receiptExpired(first[0].receipt!))
        #expect(store.counts("mail") == "0/2/0")
    }

    @Test func `an unacknowledged message is redelivered in order, and its old receipt expires`() {
        var store = TimedStore()
        for text in ["a", "b"] { store.enqueue("mail", text) }
        let first = store.receive("mail", visibility: 500)
        store.advance(499)
        #expect(store.counts("mail") == "1/1/0")
        store.changed = []
        store.advance(1)
        #expect(store.counts("mail") == "2/0/0")
        #expect(store.changed == [RowKey(.queue, "mail")])
        let again = store.receive("mail", 2)
        #expect(again.map(\.text) == ["a", "b"] && again.map(\.attempt) == [2, 1])
        #expect(again[0].id == first[0].id && again[0].receipt != first[0].receipt)
        for command in [
            AnyAction.acknowledge("mail", first[0].receipt!),
            .giveBack("mail", first[0].receipt!, delay: 0),
            .extend("mail", first[0].receipt!, visibility: 10),
        ] {
            #expect(rejection(store.queue(command)) == .receiptExpired(first[0].receipt!))
        }
        #expect(store.counts("mail") == "0/2/0")
    }

    @Test func `visibility can be extended, and a message can be requeued with a delay`() {
        var store = TimedStore()
        store.enqueue("mail", "a")
        let receipt = store.receive("mail", visibility: 500)[0].receipt!
        store.advance(400)
        #expect(
            store.queue(.extend("mail", receipt, visibility: 500))
                == .coordinated(.queue(.extended(MessageID(receipt.message), visibility: 500))))
        store.advance(499)
        #expect(store.counts("mail") == "0/1/0")
        store.queue(.giveBack("mail", receipt, delay: 100))
        #expect(store.counts("mail") == "0/0/1")
        store.advance(99)
        #expect(store.receive("mail").isEmpty)
        store.advance(1)
        #expect(store.receive("mail").map(\.attempt) == [2])
    }

    @Test func `after its last attempt a message is dead-lettered, or dropped and counted`() {
        var store = TimedStore()
        store.queue(.configure("mail", QueueSettings(maximumAttempts: 2, deadLetter: "dead")))
        _ = store.enqueue("mail", NewMessage(body: [1], priority: 3, timeToLive: 60_000))
        store.queue(.giveBack("mail", store.receive("mail")[0].receipt!, delay: 0))
        let last = store.receive("mail", visibility: 10)[0]
        #expect(last.attempt == 2)
        store.advance(10)
        #expect(store.counts("mail") == "0/0/0" && store.counts("dead") == "1/0/0")
        #expect(store.keyspace.queue("mail")?.dead == 1 && store.keyspace.queue("mail")?.dropped == 0)
        store.advance(100_000)
        let dead = store.receive("dead")[0]
        #expect(dead.id == last.id && dead.source == "mail" && dead.priority == 3 && dead.attempt == 1)
        store.queue(.configure("mail", QueueSettings(maximumAttempts: 1)))
        store.enqueue("mail", "x")
        #expect(
            store.queue(.giveBack("mail", store.receive("mail")[0].receipt!, delay: 0)).isDeadReturn)
        #expect(store.counts("mail") == "0/0/0" && store.keyspace.queue("mail")?.dropped == 1)
    }

    @Test func `a priority queue delivers by priority, then in FIFO order`() {
        var store = TimedStore()
        store.queue(.configure("jobs", QueueSettings(order: .priority)))
        for (text, priority) in [("a", 0), ("b", 9), ("c", 0), ("d", 9), ("e", 255)] {
            store.enqueue("jobs", text, priority: UInt8(priority))
        }
        #expect(store.keyspace.peek(store.keyspace.queue("jobs")!, limit: 2).map(\.text) == ["e", "b"])
        #expect(store.receive("jobs", 5).map(\.text) == ["e", "b", "d", "a", "c"])
        let change = AnyAction.configure("jobs", QueueSettings(order: .fifo))
        #expect(rejection(store.queue(change)) == .notEmpty("jobs"))
        store.queue(.purge("jobs"))
        #expect(rejection(store.queue(change)) == nil)
    }

    @Test func `a message with a remembered dedupe id is not enqueued again`() {
        var store = TimedStore()
        let message = NewMessage(body: [1], dedupe: "id-1")
        let first = store.enqueue("mail", message)
        #expect(first != nil && store.enqueue("mail", message) == first)
        #expect(store.counts("mail") == "1/0/0")
        store.queue(.acknowledge("mail", store.receive("mail")[0].receipt!))
        #expect(store.enqueue("mail", message) == first && store.counts("mail") == "0/0/0")
        store.queue(.purge("mail"))
        #expect(store.enqueue("mail", message) == first)
        #expect(store.enqueue("other", message) != first)
        store.queue(.delete("mail"))
        #expect(store.enqueue("mail", message) != first && store.counts("mail") == "1/0/0")
    }

    @Test func `the number of dedupe ids is bounded, and the oldest are evicted`() {
        var store = TimedStore()
        store.queue(.configure("mail", QueueSettings()))
        let first = store.enqueue("mail", NewMessage(body: [], dedupe: "first"))
        for number in 1..<Limits.dedupeCount {
            var queue = store.keyspace.coordination.queue("mail")!
            let id = MessageID(store.keyspace.coordination.nextNumber())
            store.keyspace.coordination.recordDedupeID("id \(number)", id, in: &queue)
            store.keyspace.coordination.set(queue)
        }
        #expect(store.enqueue("mail", NewMessage(body: [], dedupe: "first")) == first)
        _ = store.enqueue("mail", NewMessage(body: [], dedupe: "one more"))
        #expect(store.keyspace.queue("mail")?.idCount == Limits.dedupeCount)
        #expect(store.enqueue("mail", NewMessage(body: [], dedupe: "first")) != first)
        #expect(store.counts("mail") == "3/0/0")
    }

    @Test func `a message's delay and TTL and the queue's maximum length are enforced`() {
        var store = TimedStore()
        store.queue(.configure("mail", QueueSettings(maximumLength: 2)))
        _ = store.enqueue("mail", NewMessage(body: [1], delay: 300, timeToLive: 1000))
        _ = store.enqueue("mail", NewMessage(body: [2], timeToLive: 1000))
        #expect(rejection(store.queue(.enqueue("mail", NewMessage(body: [3])))) == .full("mail", length: 2))
        #expect(store.counts("mail") == "1/0/1")
        store.advance(300)
        #expect(store.receive("mail", 2, visibility: 10_000).map(\.body) == [[1], [2]])
        store.advance(699)
        #expect(store.counts("mail") == "0/2/0")
        store.advance(1)
        #expect(store.counts("mail") == "0/0/0" && store.keyspace.queue("mail")?.expired == 2)
        #expect(store.deadlines.isEmpty)
    }

    @Test func `any number of messages is dropped within a sixteenth of the retention after expiry`() {
        var store = TimedStore()
        store.queue(.configure("mail", QueueSettings(retention: 16_000)))
        store.enqueue("mail", "a")
        store.advance(500)
        for _ in 0..<1300 { store.enqueue("mail", "b") }
        #expect(store.deadlines.count == 1)
        store.advance(15_499)
        #expect(store.counts("mail") == "1301/0/0")
        store.advance(1000 + 5)
        #expect(store.counts("mail") == "0/0/0" && store.keyspace.queue("mail")?.expired == 1301)
        #expect(store.deadlines.isEmpty)
        store.enqueue("mail", "c")
        store.advance(10_000)
        store.queue(.configure("mail", QueueSettings(retention: 32_000)))
        store.advance(31_999)
        #expect(store.counts("mail") == "1/0/0")
        store.advance(2_001)
        #expect(store.counts("mail") == "0/0/0")
        #expect(store.keyspace.coordination.resourceRowCount == 2)
    }

    @Test func `purge and delete take effect at once and remove rows incrementally`() {
        var store = TimedStore()
        for number in 0..<700 {
            _ = store.enqueue("mail", NewMessage(body: [1], timeToLive: 50_000, dedupe: "\(number)"))
        }
        let receipt = store.receive("mail")[0].receipt!
        let count = store.keyspace.coordination.count
        #expect(store.queue(.purge("mail")) == .coordinated(.queue(.purged(700))))
        #expect(count - store.keyspace.coordination.count <= 2 * Limits.sweepCount + 10)
        #expect(store.counts("mail") == "0/0/0" && store.receive("mail").isEmpty)
        #expect(rejection(store.queue(.acknowledge("mail", receipt))) == .receiptExpired(receipt))
        store.enqueue("mail", "new")
        store.advance(20)
        #expect(store.receive("mail", 5).map(\.text) == ["new"])
        #expect(store.queue(.delete("mail")) == .coordinated(.queue(.deleted(1))))
        #expect(rejection(store.queue(.purge("mail"))) == .notFound("mail"))
        store.advance(20)
        #expect(
            store.keyspace.coordination.resourceRowCount == 0
                && store.keyspace.coordination.resourceBytes == 0)
        #expect(store.deadlines.isEmpty)
    }

    @Test func `abandoning a receive requeues its messages without counting an attempt`() {
        var store = TimedStore()
        for text in ["a", "b", "c"] { store.enqueue("mail", text) }
        let request = store.nextRequest()
        let received = store.receive("mail", 2, id: request)
        store.queue(.acknowledge("mail", received[0].receipt!))
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(true)))
        #expect(store.counts("mail") == "2/0/0")
        #expect(store.apply(.abandon(request)) == .coordinated(.abandoned(false)))
        let again = store.receive("mail", 2)
        #expect(again.map(\.text) == ["b", "c"] && again.map(\.attempt) == [1, 1])
    }

    @Test func `a receive is limited in bytes, so large messages take several commands`() {
        var store = TimedStore()
        let body = [UInt8](repeating: 7, count: Limits.messageBytes)
        for _ in 0..<6 { _ = store.enqueue("mail", NewMessage(body: body)) }
        #expect(store.keyspace.peek(store.keyspace.queue("mail")!, limit: 6).count == 4)
        #expect(store.receive("mail", 6).count == 4)
        #expect(store.receive("mail", 6).count == 2)
    }

    @Test func `a transaction acknowledges, writes and enqueues atomically`() throws {
        var store = TimedStore()
        store.queue(.configure("out", QueueSettings(maximumLength: 2)))
        store.enqueue("in", "job")
        let receipt = store.receive("in")[0].receipt!
        let put = Transaction.Step.put(key: [97], value: [49], returnPrevious: false)
        let ack = Transaction.Step.acknowledge(queue: "in", receipt)
        let enqueue = Transaction.Step.enqueue(queue: "out", NewMessage(body: [50]))
        func rejection(_ steps: [Transaction.Step]) -> StepRejection? {
            var copy = store
            let digest = copy.keyspace.coordination.byteCount
            guard
                case .rejected(.transaction(.step(_, let rejection))) = copy.apply(
                    .transaction(Transaction(then: steps)))
            else { return nil }
            #expect(copy.keyspace.revision == store.keyspace.revision)
            #expect(copy.keyspace.coordination.byteCount == digest)
            return rejection
        }
        let wrong = Receipt(message: receipt.message, number: 1)
        #expect(rejection([put, .acknowledge(queue: "in", wrong)]) == .queue(.receiptExpired(wrong)))
        #expect(rejection([put, ack, ack]) == .queue(.receiptExpired(receipt)))
        #expect(rejection([put, .acknowledge(queue: "no", receipt)]) == .queue(.notFound("no")))
        #expect(rejection([put, ack, enqueue, enqueue, enqueue]) == .queue(.full("out", length: 2)))
        let get = Transaction.Step.get(key: [97])
        let outcome = store.apply(.transaction(Transaction(then: [enqueue, put, ack, get])))
        guard case .transaction(let told, let revision) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(revision == Revision(2) && told.results.count == 4)
        #expect(told.results[2] == .wrote(.queue(.acknowledged(MessageID(receipt.message)))))
        #expect(store.counts("in") == "0/0/0" && store.counts("out") == "1/0/0")
        #expect(rejection([ack]) == .queue(.receiptExpired(receipt)))
        let all = Operation.transaction(Transaction(then: [enqueue, put, ack, get]))
        let command = Command(
            requestID: RequestID(high: 1, low: 2), time: WallTime(milliseconds: 3), operation: all)
        #expect(try Command(decoding: command.encode()) == command)
    }

    @Test func `commands on a missing queue fail with notFound, and malformed receipts do not parse`() {
        var store = TimedStore()
        let receipt = Receipt(message: 1, number: 2)
        for command in [
            AnyAction.receive("q", maximum: 1, visibility: nil, consumer: ""),
            .acknowledge("q", receipt), .giveBack("q", receipt, delay: 0),
            .extend("q", receipt, visibility: 1), .purge("q"), .delete("q"),
        ] {
            #expect(rejection(store.queue(command)) == .notFound("q"))
        }
        #expect(Receipt("\(receipt)") == receipt)
        for text in ["", "1", "1-", "-1", "01-2", "1-2-3", "A-1", "+1-2", "zzzzzzzzzzzzzzzz-1"] {
            #expect(Receipt(text) == nil, "\(text)")
        }
    }

    @Test func `queue commands round-trip through their encoding, and malformed bytes are rejected`() throws {
        let receipt = Receipt(message: 5, number: 1 << 60)
        let commands: [CoordinationCommand] = [
            .queue(
                .configure(
                    "q",
                    QueueSettings(
                        visibility: 1, maximumAttempts: 3, deadLetter: "d", maximumLength: 7, retention: 9,
                        order: .priority))),
            .queue(
                .enqueue("q", NewMessage(body: [1, 2], priority: 9, delay: 3, timeToLive: 4, dedupe: "x"))),
            .queue(.receive("q", maximum: 100, visibility: nil, consumer: "c")),
            .queue(.receive("q", maximum: 1, visibility: 5, consumer: "")),
            .queue(.acknowledge("q", receipt)), .queue(.giveBack("q", receipt, delay: 7)),
            .queue(.extend("q", receipt, visibility: 8)), .queue(.purge("q")), .queue(.delete("q")),
            .barrier(.configure("b", BarrierSettings(parties: 3, timeToLive: 4, isOnce: true))),
            .barrier(.arrive("b", Arrival(member: "m"))),
            .barrier(.arrive("b", Arrival(member: "m", wait: 1, lease: "l", generation: 2, parties: 3))),
            .barrier(.leave("b", member: "m", wait: 9)), .barrier(.reset("b")), .barrier(.delete("b")),
        ]
        for command in commands {
            let full = Command(
                requestID: RequestID(high: 1, low: 2), time: WallTime(milliseconds: 3),
                operation: .coordinate(command))
            let bytes = full.encode()
            #expect(try Command(decoding: bytes) == full)
            for end in 25..<bytes.count {
                #expect(throws: CommandError.self) { try Command(decoding: Array(bytes[..<end])) }
            }
            for index in 25..<bytes.count {
                var changed = bytes
                changed[index] ^= 128
                if let other = try? Command(decoding: changed) { #expect(other.encode() == changed) }
            }
        }
        for command: CoordinationCommand in [
            .queue(.configure("q", QueueSettings(deadLetter: "q"))),
            .queue(.configure("q", QueueSettings(maximumLength: 0))),
            .queue(.configure("", QueueSettings())),
            .queue(.configure("a\u{0}b", QueueSettings())),
            .queue(.enqueue("q", NewMessage(body: [UInt8](repeating: 0, count: Limits.messageBytes + 1)))),
            .queue(.enqueue("q", NewMessage(body: [], dedupe: ""))),
            .queue(.receive("q", maximum: 0, visibility: nil, consumer: "")),
            .queue(.extend("q", receipt, visibility: 0)),
            .barrier(.configure("b", BarrierSettings(parties: 0))),
            .barrier(.arrive("b", Arrival(member: ""))),
            .barrier(.arrive("b", Arrival(member: "m", parties: 5000))),
        ] {
            var store = TimedStore()
            #expect(store.apply(command) == .rejected(.malformedCommand), "\(command)")
        }
    }
}

extension Outcome {
    fileprivate var isDeadReturn: Bool {
        output(RequeuedMessage.self)?.isDead == true
    }
}
