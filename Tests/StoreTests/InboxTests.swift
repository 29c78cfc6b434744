import Clocks
import Primitives
import Testing

@testable import Store

extension OutgoingMessage {
    /// Names that begin with `n` and a digit are nodes.
    init(_ body: [UInt8], to names: [String], sender: String = "s", channel: String = "c", ttl: Int64? = nil)
    {
        self.init()
        to = names.map(MessageRecipient.init(named:))
        (self.sender, self.channel, self.body, timeToLive) = (sender, channel, body, ttl)
    }
}

extension MessageRecipient {
    init(named name: String) {
        self.init(inbox: name, isNode: name.first == "n" && name.last?.isNumber == true)
    }
}

extension TimedStore {
    mutating func enroll(_ name: String, for timeToLive: Int64 = 1_000_000_000) {
        apply(.act(RegisterParticipant(name: name, home: "n1", moves: false, timeToLive: timeToLive)))
    }

    func unread(in name: String, on channel: String? = nil) -> [SequenceMessage] {
        keyspace.messages(to: MessageRecipient(named: name), on: channel, limit: .max)
    }

    func bodies(in name: String, on channel: String? = nil) -> [String] {
        unread(in: name, on: channel).map { $0.envelope?.gap == nil ? string($0.body) : "gap" }
    }

    @discardableResult fileprivate mutating func post(_ messages: [OutgoingMessage], isList: Bool = false)
        -> Outcome
    {
        apply(.act(SendMessages { ($0.messages, $0.isList) = (messages, isList) }))
    }

    fileprivate mutating func post(_ text: String, to name: String, ttl: Int64? = nil) {
        #expect(post([OutgoingMessage(Array(text.utf8), to: [name], ttl: ttl)]).isCoordination)
    }

    fileprivate mutating func take(_ limit: Int, from name: String) throws -> TakenMessages {
        let action = TakeMessages { ($0.recipient, $0.limit) = (MessageRecipient(named: name), limit) }
        let outcome = apply(.act(action))
        return try #require(outcome.output(TakenMessages.self))
    }

    @discardableResult fileprivate mutating func step(
        _ name: String, taking: [RequestID] = [], state: String? = nil, sending: [OutgoingMessage] = [],
        after operations: [Transaction.Step] = []
    ) -> Outcome {
        var step = ParticipantStep()
        (step.participant, step.consumed, step.messages) = (MessageRecipient(named: name), taking, sending)
        (step.state, step.context.id) = (state.map { Array($0.utf8) }, nextRequest())
        return apply(.transaction(Transaction(then: operations + [.participant(step)])))
    }

    fileprivate var inboxBytes: Int { keyspace.memoryUsage[.loggedMessages] }
}

private let day: Int64 = 86_400_000

@Suite struct ReplicatedInboxTests {
    private var store = TimedStore()

    init() { for name in ["a", "b"] { store.enroll(name, for: 100 * day) } }

    @Test mutating func `a message without a ttl stays until it is consumed`() {
        store.post("x", to: "a")
        store.advance(90 * day)
        #expect(store.bodies(in: "a") == ["x"])
        store.apply(.act(AcknowledgeInbox(inbox: "a", store.unread(in: "a").map(\.offset))))
        #expect(store.inboxBytes == 0)
    }

    @Test mutating func `a list is stored whole or not at all`() {
        let filler = Array(repeating: OutgoingMessage([], to: ["a"]), count: Limits.inboxMessages - 1)
        #expect(store.post(filler, isList: true).isCoordination)
        let list = ["b", "a", "a"].map { OutgoingMessage([1], to: [$0]) }
        var rejection = InboxRejection(.full, "a")
        rejection.index = 2
        #expect(store.post(list, isList: true) == .rejected(.coordination(.inbox(rejection))))
        #expect(store.unread(in: "b").isEmpty && store.unread(in: "a").count == filler.count)
        #expect(Set(store.unread(in: "a").map { $0.envelope?.id }).count == filler.count)
    }

    @Test mutating func `taken messages return unless they are acknowledged`() throws {
        for text in ["1", "2", "3"] { store.post(text, to: "a") }
        let (first, second) = (try store.take(1, from: "a"), try store.take(1, from: "a"))
        #expect(second.messages.map { string($0.body) } == ["2"] && store.bodies(in: "a") == ["3"])
        #expect(store.keyspace.depth(of: MessageRecipient(named: "a")) == 1)
        store.apply(.act(AcknowledgeInbox(inbox: "a", first.messages.map(\.offset))))
        #expect(store.deadlines[first.hold] == nil)
        #expect(try store.restore())
        store.advance(10_000)
        #expect(store.bodies(in: "a") == ["2", "3"])
        let third = try store.take(9, from: "a")
        store.apply(.act(ReturnMessages { ($0.inbox, $0.hold) = ("a", third.hold) }))
        #expect(store.bodies(in: "a") == ["2", "3"])
    }

    @Test mutating func `inbox and state outlast the lease by a week, but not a removal`() {
        for name in ["c", "d", "e"] {
            store.enroll(name, for: 1_000)
            store.step(name, state: "1")
            store.post("x", to: name)
        }
        store.post("expiring", to: "d", ttl: 9 * day)
        store.advance(6 * day)
        store.enroll("c", for: 100 * day)
        store.apply(.act(RemoveParticipant(name: "e")))
        #expect(store.keyspace.inbox("e") == nil)
        store.advance(2 * day)
        #expect(store.bodies(in: "c") == ["x"] && store.keyspace.publishedState(of: "c") != nil)
        #expect(store.bodies(in: "d") == ["expiring"] && store.keyspace.publishedState(of: "d") == nil)
        store.advance(2 * day)
        #expect(store.keyspace.inbox("d") == nil)
    }

    @Test mutating func `a step that fails changes nothing`() throws {
        store.post("x", to: "a")
        let id = try #require(store.unread(in: "a").first?.envelope?.id)
        let put = Transaction.Step.put(key: [1], value: [0x78], returnPrevious: false)
        let (payment, stray) = (OutgoingMessage([1], to: ["b"]), OutgoingMessage([1], to: ["nobody"]))
        store.apply(.put(key: [2], value: [0x78], guard: nil, returnPrevious: false))
        let revision = store.keyspace.revision
        store.step("a", taking: [id], state: "1", sending: [payment, stray], after: [put])
        store.step(
            "a", taking: [id, RequestID(high: 9, low: 9)], state: "1", sending: [payment], after: [put])
        store.step("a", taking: [id], state: "1", sending: [payment], after: [.increment(key: [2], by: 1)])
        #expect(store.bodies(in: "a") == ["x"] && store.unread(in: "b").isEmpty)
        #expect(store.keyspace.publishedState(of: "a") == nil && store.keyspace.revision == revision)
        store.step("a", taking: [id], state: "1", sending: [payment], after: [put])
        #expect(store.unread(in: "a").isEmpty && store.unread(in: "b").count == 1)
        #expect(store.keyspace.revision == revision.next)
    }

    @Test mutating func `a step can refill the space that it frees in its own inbox`() throws {
        store.post(
            Array(repeating: OutgoingMessage([], to: ["a"]), count: Limits.inboxMessages), isList: true)
        let id = try #require(store.unread(in: "a").first?.envelope?.id)
        let own = [OutgoingMessage([0x78], to: ["a"])]
        #expect(store.step("a", sending: own).isRejectedByInbox)
        store.step("a", taking: [id], sending: own)
        #expect(store.bodies(in: "a").last == "x")
    }

    @Test mutating func `timestamps rise in log order whatever the nodes propose`() {
        let far = HybridTime(WallTime(milliseconds: store.now + day))
        var last = Stamp(lamport: 0, hybrid: HybridTime(WallTime(milliseconds: 0)))
        for proposed in [Stamp(lamport: 50), Stamp(lamport: 3, hybrid: far), Stamp()] {
            var send = SendMessages { $0.messages = [OutgoingMessage([], to: ["a"])] }
            send.context.stamp = proposed.encoded(within: .max)
            let stamp = Stamp(leading: store.apply(.act(send)).output(SentMessages.self)?.stamp ?? [])
            #expect(stamp.lamport ?? 0 > last.lamport ?? 0)
            #expect(
                stamp.compared(with: last)?.order == .after && stamp.hybrid?.wall.milliseconds == store.now)
            last = stamp
        }
    }

    @Test mutating func `earlier states are kept within their limits`() throws {
        func read(at milliseconds: Int64) -> Outcome {
            let time = Stamp(hybrid: HybridTime(WallTime(milliseconds: milliseconds), .max)).encoded(
                within: 0)
            return store.apply(.act(ReadPastState { ($0.participant, $0.time) = (.init(named: "a"), time) }))
        }
        let start = store.now
        for number in 1...150 {
            store.advance(1)
            store.step("a", state: "\(number)")
            if number == 1 { #expect(read(at: start).output(PastState.self) == PastState { $0.home = "n1" }) }
        }
        #expect(read(at: start + 51).output(PastState.self)?.state?.body == Array("51".utf8))
        #expect(read(at: start + 50).isRejectedByInbox)
        let later = store.now + 5_000
        let before = read(at: later)
        store.step("a", state: "151")
        #expect(read(at: later) == before, "a state that was read cannot change")
    }

    @Test mutating func `a home that loses messages from links leaves one gap`() {
        func report(_ process: UInt64, isHolding: Bool) {
            store.apply(
                .act(
                    ReportLinkMessages {
                        ($0.inbox, $0.home, $0.process, $0.isHolding) = ("a", "n1", process, isHolding)
                    }))
        }
        report(1, isHolding: true)
        report(1, isHolding: false)
        report(1, isHolding: true)
        #expect(store.unread(in: "a").isEmpty)
        report(2, isHolding: true)
        #expect(store.bodies(in: "a") == ["gap"])
        let first = store.keyspace.lastOffset
        store.apply(.act(RegisterParticipant(name: "a", home: "n2", moves: true, timeToLive: day)))
        report(2, isHolding: true)
        #expect(store.unread(in: "a", on: "any").first?.offset ?? 0 > first)
        #expect(store.bodies(in: "a") == ["gap"] && store.keyspace.inbox("a")?.linkProcess == 0)
    }

    @Test mutating func `the reader of a channel leaves a gap to the other readers`() throws {
        func consume(by channel: String) {
            let all = AcknowledgeInbox(inbox: "a", store.unread(in: "a", on: channel).map(\.offset))
            store.apply(.act(AcknowledgeChannel { ($0.acknowledgement, $0.channel) = (all, channel) }))
        }
        for _ in 0..<3 {
            store.apply(.act(ReportLostMessages { $0.inbox = "a" }))
            store.post("x", to: "a")
            #expect(store.bodies(in: "a", on: "c") == ["gap", "x"])
            consume(by: "c")
            #expect(store.bodies(in: "a", on: "c").isEmpty && store.bodies(in: "a", on: "other") == ["gap"])
        }
        #expect(try store.restore() && store.keyspace.inboxLags(limit: 9).isEmpty)
        store.apply(.act(AcknowledgeInbox(inbox: "a", store.unread(in: "a").map(\.offset))))
        #expect(store.inboxBytes == 0)
    }

    @Test mutating func `channels that differ only in their Unicode form are separate`() {
        store.post([OutgoingMessage([0x78], to: ["a"], channel: "\u{e9}")])
        #expect(store.bodies(in: "a", on: "\u{e9}") == ["x"] && store.bodies(in: "a", on: "e\u{301}").isEmpty)
    }

    @Test mutating func `a step is credited with the messages that it consumes`() throws {
        store.post(String(repeating: "x", count: 60_000), to: "a")
        var step = ParticipantStep()
        (step.participant, step.messages) = (MessageRecipient(named: "a"), [OutgoingMessage([1], to: ["b"])])
        #expect(step.growth(in: store.keyspace) > 0)
        step.consumed = [try #require(store.unread(in: "a").first?.envelope?.id)]
        #expect(step.growth(in: store.keyspace) < 0)
    }

    @Test func `level 6 keeps the messages of level 5 with their order and expiry`() throws {
        var store = TimedStore(level: .oldestServed)
        store.enroll("a")
        for (text, ttl) in [("long", day), ("short", 1_000)] {
            let message = OutgoingMessage(Array(text.utf8), to: ["a", "n1"], ttl: ttl)
            store.apply(.act(SendLoggedMessage(message, context: [1, 2])))
        }
        let before = store.unread(in: "a").map { [$0.envelope?.id.description, $0.envelope?.sender] }
        let offsets = store.unread(in: "a").map(\.offset)
        store.apply(.agree(.newest))
        #expect(store.unread(in: "a").map(\.offset) == offsets)
        #expect(store.unread(in: "a").map { [$0.envelope?.id.description, $0.envelope?.sender] } == before)
        #expect(try store.restore())
        store.advance(1_000)
        #expect(store.bodies(in: "a") == ["long"] && store.bodies(in: "n1") == ["long"])
        store.advance(day)
        #expect(store.inboxBytes == 0)
    }
}
