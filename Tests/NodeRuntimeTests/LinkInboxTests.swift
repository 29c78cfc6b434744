import API
import Clocks
import Primitives
import Replication
import Store
import Testing

@testable import NodeRuntime
@testable import NodeServices
@testable import ReplicaRuntime

@Suite struct LinkInboxTests {
    private let inboxes = LinkInboxes()
    private let limit = UInt64(Limits.inboxMessages)

    private func message(_ number: UInt64, bytes: Int = 1, after offset: UInt64 = 0) -> LinkInbox.Message {
        var item = InboxItem(id: RequestID(high: 5, low: number), time: WallTime(milliseconds: 0))
        (item.channel, item.body) = (number % 2 == 0 ? "even" : "odd", Array(repeating: 7, count: bytes))
        return LinkInbox.Message(item, after: offset)
    }

    @discardableResult private func put(
        _ number: UInt64, into name: String = "a", bytes: Int = 1, isBroadcast: Bool = false,
        wasAccepted: Bool = true
    ) -> Bool {
        var message = message(number, bytes: bytes)
        message.isBroadcast = isBroadcast
        return inboxes.put(message, into: name, wasAccepted: wasAccepted)
    }

    private func texts(_ messages: some Sequence<LinkInbox.Message>) -> String {
        messages.map { $0.item.gap == nil ? "\($0.item.id.low)" : "gap\($0.item.missed)" }.joined(
            separator: " ")
    }

    @Test func `messages stay in arrival order until they are removed`() {
        for number in 1...7 as ClosedRange<UInt64> { put(number) }
        #expect(texts(inboxes["a"].first(9, channel: "even", after: 2)) == "4 6")
        let taken = inboxes["a"].first(2, channel: "even")
        #expect(texts(inboxes.remove(taken, from: "a")) == "2 4")
        #expect(texts(inboxes.remove(taken + inboxes["a"].first(1, channel: "even"), from: "a")) == "6")
        #expect(texts(inboxes["a"].messages) == "1 3 5 7")
        #expect(inboxes.remove(inboxes["a"].messages, from: "a").count == 4)
        #expect(inboxes.byteCount == 0 && inboxes.names.isEmpty)
    }

    @Test func `a full inbox shows one gap for the accepted messages that it drops`() {
        for number in 1...limit { put(number) }
        #expect(!put(20_001, wasAccepted: false) && inboxes["a"].messages.count == Limits.inboxMessages)
        #expect(!put(20_002) && !put(20_004) && put(1, into: "b"))
        #expect(texts(inboxes["a"].first(9, channel: "odd", after: limit)) == "")
        put(20_005)
        _ = inboxes.remove(inboxes["a"].first(1, channel: nil), from: "a")
        #expect(put(20_007))
        #expect(texts(inboxes["a"].first(9, channel: "odd", after: limit)) == "gap3 20007")
    }

    @Test func `broadcasts make room for other messages, and leave a gap in their place`() {
        for number in 1...limit { put(number, isBroadcast: number == 2 || number == 3) }
        #expect(put(20_001) && put(20_002) && !put(20_003, wasAccepted: false))
        #expect(texts(inboxes["a"].first(3, channel: nil)) == "1 gap2 4")
    }

    @Test func `byte limits apply to each inbox and to all inboxes together`() {
        let half = Limits.inboxBytes / 2 - 1_000
        let filled = (1...20).map { "p\($0)" }.filter { name in
            put(1, into: name, bytes: half) && put(2, into: name, bytes: half)
                && !put(3, into: name, bytes: half)
        }
        #expect(filled.count == LinkInboxes.byteLimit / Limits.inboxBytes)
    }

    @Test func `a batch merges both kinds in the order of their arrival`() {
        let logged = [10, 20].map { (offset: UInt64) in
            SequenceMessage { message in
                message.offset = offset
                message.envelope = MessageEnvelope { $0.id = RequestID(high: 1, low: offset) }
            }
        }
        var batch = InboxBatch(logged: logged, fromLinks: [message(1, after: 9), message(2, after: 10)])
        #expect(batch.items.map(\.id.low) == [1, 10, 2, 20])
        batch.limit(to: 2)
        #expect(batch.items.map(\.id.low) == [1, 10])
    }

    @Test func `a peer learns of the broadcasts that its link rejects or abandons`() {
        var missed = MissedBroadcasts()
        for number in [1, 2, nil] as [UInt64?] { missed.add(1, unlessDelivered: number, at: .zero) }
        missed.end(1, wasDelivered: true)
        missed.end(2, wasDelivered: false)
        #expect([missed.takeUnreported(), missed.takeUnreported()] == [2, 0])
    }

    @Test func `a stamped message round-trips, without its vector if that does not fit`() throws {
        var stamp = Stamp(lamport: 5, hybrid: HybridTime(WallTime(milliseconds: 9), 2))
        stamp.vector = VectorTime(["n1": 300, "n2": 1])
        let note = InboxMessage(
            sender: "a", recipient: "b", channel: "c", id: .init(high: 1, low: 2), body: [7])
        let sent = StampedMessage(note, stamp)
        let whole = try #require(StampedMessage(sent.encoded()))
        #expect(whole.message == note && whole.stamp == stamp)
        let short = try #require(StampedMessage(sent.encoded(within: sent.encoded().count - 1)))
        #expect(short.stamp.vector == nil && short.stamp.lamport == 5 && short.message == note)
        for length in 0..<40 { #expect(StampedMessage(Array(sent.encoded().prefix(length))) == nil) }
        // A node of level 5 names the global snapshots that it has recorded.
        let older = sent.encoded().dropLast(2) + [1, 3, 0x80, 1, 7]
        #expect(StampedMessage(Array(older))?.message == note)
    }

    @Test func `a receipt for many messages is split into bounded chunks`() {
        let ids = (1...200).map { RequestID(high: 1, low: $0) }
        let receipt = Receipt(verdict: .full, inbox: "a", ids: ids)
        let pieces = receipt.encoded(maxBytes: 1_000)
        #expect(pieces.count == 4 && pieces.allSatisfy { $0.count <= 1_000 })
        let read = pieces.compactMap { Receipt($0[...]) }
        #expect(read.flatMap(\.ids) == ids)
        #expect(read.allSatisfy { $0.verdict == .full && $0.inbox == "a" })
        #expect(Receipt([9, 1, 97]) == nil && Receipt([]) == nil)
    }
}
