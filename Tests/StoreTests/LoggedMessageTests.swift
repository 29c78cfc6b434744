import Primitives
import Testing

@testable import Store

extension TimedStore {
    /// Sends a message and returns the delivery result for each recipient.
    fileprivate mutating func send(
        _ text: String, to names: [String], for timeToLive: Int64 = 60_000,
        id: RequestID? = nil
    ) -> [LoggedDelivery]? {
        let message = OutgoingMessage(Array(text.utf8), to: names, ttl: timeToLive)
        guard
            case .coordinated(.participant(.sent(let deliveries))) = apply(
                .act(SendLoggedMessage(message)), id: id)
        else { return nil }
        return deliveries
    }

    fileprivate mutating func take(_ numbers: [UInt64], from inbox: String) -> Int? {
        guard
            case .coordinated(.participant(.consumed(let count))) = apply(
                .act(AcknowledgeInbox(inbox: inbox, numbers)))
        else { return nil }
        return count
    }

    fileprivate func numbers(_ inbox: String) -> [UInt64] { unread(in: inbox).map(\.offset) }

    fileprivate func depth(_ inbox: String) -> Int { keyspace.depth(of: MessageRecipient(named: inbox)) }

    /// The number of message and inbox rows.
    fileprivate var inboxRows: Int {
        [RowKind.loggedMessage, .loggedInbox, .inboxMessage, .inbox].map {
            keyspace.coordination.count(RowKey($0))
        }
        .reduce(0, +)
    }
}

@Suite struct `Logged messages` {
    @Test func `messages stay in the inbox in log order until they are acknowledged`() throws {
        var store = TimedStore()
        store.enroll("a")
        store.enroll("b")
        let id = store.nextRequest()
        let first = store.send("1", to: ["a", "b"], id: id)
        _ = store.send("2", to: ["a"])
        _ = store.send("3", to: ["b", "a"])
        #expect(store.bodies(in: "a") == ["1", "2", "3"] && store.bodies(in: "b") == ["1", "3"])
        let message = store.unread(in: "a").first?.envelope
        #expect(message?.id == id && message?.sender == "s" && message?.channel == "c")
        let number = try #require(store.numbers("a").first)
        #expect(first?.first == .stored(number))
        #expect(store.keyspace.hasMessage(at: number, in: "a"))
        store.ended = []
        let taken = store.take([number], from: "a")
        #expect(taken == 1 && store.bodies(in: "a") == ["2", "3"] && store.bodies(in: "b") == ["1", "3"])
        #expect(store.ended.map(\.number) == [number] && store.ended.map(\.wasTaken) == [true])
        let again = store.take([number], from: "a")
        #expect(again == 0, "taken once")
        let numbers = store.numbers("a")
        let foreign = store.take(numbers, from: "b")
        #expect(foreign == 0, "each inbox has its own numbers")
        #expect(store.depth("a") == 2)
    }

    @Test func `a message's context is stored with it, and an oversized context is rejected`() throws {
        var store = TimedStore(level: .oldestServed)
        let message = OutgoingMessage([1], to: ["n1"], ttl: 9)
        for _ in 0..<3 { store.apply(.act(SendLoggedMessage(message, context: [7, 8]))) }
        let messages = store.unread(in: "n1")
        #expect(messages.map(\.envelope?.stamp) == [[7, 8], [7, 8], [7, 8]])
        let later = store.keyspace.messages(to: message.to[0], on: nil, after: messages[1].offset, limit: 9)
        #expect(later == [messages[2]])
        let context = [UInt8](repeating: 0, count: Limits.messageContextBytes + 1)
        let refused = store.apply(.act(SendLoggedMessage(message, context: context)))
        #expect(refused == .rejected(.malformedCommand) && store.depth("n1") == 3)
    }

    @Test func `each recipient is checked separately, and unknown recipients get no message`() {
        var store = TimedStore()
        store.enroll("a")
        let mixed = store.send("x", to: ["nobody", "a", "n2"])
        #expect(mixed?.first == .unknown && mixed?.count == 3)
        #expect(
            store.bodies(in: "a") == ["x"] && store.bodies(in: "n2") == ["x"]
                && store.bodies(in: "nobody") == [])
        let before = store.keyspace.coordination.count
        let message = OutgoingMessage([], to: ["nobody"])
        let refused = store.apply(.act(SendLoggedMessage(message)))
        #expect(refused == .rejected(.coordination(.inbox(InboxRejection(.notFound, "nobody")))))
        #expect(store.keyspace.coordination.count == before)
    }

    @Test func `messages outlive the participant's lease and expire by their own TTL`() {
        var store = TimedStore()
        store.enroll("a", for: 1_000)
        _ = store.send("long", to: ["a"], for: 10_000)
        _ = store.send("short", to: ["a"], for: 3_000)
        store.advance(2_000)
        #expect(store.keyspace.participant("a") == nil && store.bodies(in: "a") == ["long", "short"])
        store.enroll("a")
        store.ended = []
        store.advance(1_100)
        #expect(store.bodies(in: "a") == ["long"])
        #expect(store.ended.map(\.wasTaken) == [false])
        store.advance(7_000)
        #expect(store.bodies(in: "a") == [] && store.inboxRows == 0)
        #expect(store.keyspace.coordination.timerCount == 1, "that of the participant's lease")
    }

    @Test func `a message may wait for 30 days`() {
        var store = TimedStore()
        store.enroll("a")
        _ = store.send("long", to: ["a"], for: Limits.messageMilliseconds)
        store.advance(Limits.messageMilliseconds - 1)
        #expect(store.bodies(in: "a") == ["long"])
        store.advance(1)
        #expect(store.bodies(in: "a") == [] && store.inboxRows == 0)
    }

    @Test func `a wall-clock jump neither expires nor extends a message`() {
        var store = TimedStore()
        store.enroll("a")
        _ = store.send("long", to: ["a"], for: 10_000)
        _ = store.send("short", to: ["a"], for: 1_000)
        // The log time jumps an hour ahead and then stays there for an hour.
        store.clockOffset = 3_600_000
        _ = store.send("later", to: ["a"], for: 2_000)
        store.clockOffset = 0
        store.advance(1_500)
        #expect(store.bodies(in: "a") == ["long", "later"])
        store.advance(1_000)
        #expect(store.bodies(in: "a") == ["long"])
        store.advance(8_000)
        #expect(store.bodies(in: "a") == [])
    }

    @Test func `a full inbox rejects messages until some are acknowledged`() {
        var store = TimedStore()
        store.enroll("a")
        store.enroll("b")
        let big = String(repeating: "x", count: 1 << 20)
        for _ in 0..<15 { _ = store.send(big, to: ["a"]) }
        let full = OutgoingMessage(Array(big.utf8), to: ["a"])
        let refused = store.apply(.act(SendLoggedMessage(full)))
        #expect(refused == .rejected(.coordination(.inbox(InboxRejection(.full, "a")))))
        let both = store.send(big, to: ["a", "b"])
        #expect(both?.first == .inboxFull && store.bodies(in: "b").count == 1)
        let first = store.numbers("a").prefix(1)
        _ = store.take(Array(first), from: "a")
        let again = store.send(big, to: ["a"])
        #expect(again?.count == 1)
        for _ in 0..<Limits.inboxMessages { _ = store.send("", to: ["n1"]) }
        #expect(store.depth("n1") == Limits.inboxMessages)
        let last = store.send("", to: ["n1"])
        #expect(last == nil)
    }

    /// Compares with a model: every message that was neither consumed nor expired is present and in order,
    /// even after checkpoints.
    @Test(arguments: 1...8) func `no message is lost, duplicated or reordered under random operations`(
        _ seed: Int
    ) throws {
        struct Kept: Equatable {
            var text: String
            var until: Int64
        }
        var random = TestRandom(seed: UInt64(seed))
        var store = TimedStore(level: seed % 2 == 0 ? .newest : .oldestServed)
        let names = ["a", "b", "n1"]
        for name in names.dropLast() { store.enroll(name) }
        var model: [String: [Kept]] = [:]
        var sent = 0
        for _ in 0..<600 {
            switch random.below(10) {
            case 0..<5:
                let to = names.filter { _ in random.below(2) == 0 }
                guard !to.isEmpty else { continue }
                sent += 1
                let time = Int64(1 + random.below(5_000))
                _ = store.send("\(sent)", to: to, for: time)
                for name in to {
                    model[name, default: []].append(Kept(text: "\(sent)", until: store.now + time))
                }
            case 5..<8:
                let name = names[random.below(names.count)]
                let numbers = store.numbers(name)
                let places = numbers.indices.filter { _ in random.below(3) == 0 }
                guard !places.isEmpty else { continue }
                let count = store.take(places.map { numbers[$0] }, from: name)
                #expect(count == places.count)
                for index in places.reversed() { model[name]?.remove(at: index) }
            case 8:
                store.advance(Int64(random.below(2_000)))
                for name in names { model[name]?.removeAll { $0.until <= store.now } }
            default:
                let isSame = try store.restore()
                #expect(isSame)
            }
            for name in names {
                #expect(store.bodies(in: name) == (model[name] ?? []).map(\.text), "seed \(seed)")
                #expect(store.depth(name) == model[name]?.count ?? 0)
            }
        }
        store.advance(6_000)
        #expect(store.inboxRows == 0, "nothing is left behind")
    }

    @Test func `malformed send and acknowledge commands are rejected`() throws {
        func message(_ names: [String], _ time: Int64 = 1, sender: String = "s") -> any ParticipantAction {
            SendLoggedMessage(OutgoingMessage([], to: names, sender: sender, ttl: time))
        }
        for command: any ParticipantAction in [
            message([]), message([""]), message([String](repeating: "a", count: 129)), message(["a"], 0),
            message(["a"], Limits.messageMilliseconds + 1),
            message(["a"], sender: String(repeating: "x", count: 257)), AcknowledgeInbox(inbox: "", [1]),
            AcknowledgeInbox(inbox: "a", []),
        ] {
            var writer = ByteWriter()
            AnyAction(command).encode(into: &writer)
            let bytes = writer.take()
            #expect(throws: ByteReaderError.self) {
                var reader = ByteReader(bytes)
                _ = try CoordinationCommand(reading: &reader)
            }
        }
    }
}
