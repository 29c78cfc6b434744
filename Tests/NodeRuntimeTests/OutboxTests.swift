import API
import Clocks
import Primitives
import Replication
import Store
import Testing

@testable import NodeServices

@Suite struct `Messages that were sent` {
    private let outbox = Outbox()
    private let peers = [NodeID(2), NodeID(3)]
    private let wall = WallTime(milliseconds: 5)

    private func id(_ number: UInt64) -> RequestID { RequestID(high: 1, low: number) }

    /// Records a message to two peers, with these fragment numbers for each.
    private func send(_ number: UInt64, _ delivery: MessageDelivery = .reliable, parts: [UInt64] = [1, 2]) {
        var record = MessageRecord(
            id: id(number), delivery: delivery, ordering: .none, channel: "c", from: "a",
            sent: WallTime(milliseconds: 0), until: WallTime(milliseconds: 1))
        record.recipients = peers.map { .init(name: "n\($0)", node: $0, state: .sent) }
        outbox.add(record)
        for (index, peer) in peers.enumerated() {
            outbox.track(parts, of: id(number), to: peer, index: index)
        }
    }

    private func states(_ number: UInt64) -> [MessageRecord.State]? {
        outbox.record(id(number))?.recipients.map(\.state)
    }

    @Test func `an inbox awaits reliable fragments, and has a loss even if their record was evicted`() {
        send(1)
        for number in 2...UInt64(Outbox.maxRecords) + 1 { send(number, .unreliable, parts: []) }
        #expect(outbox.record(id(1)) == nil && Array(outbox.awaitedInboxes).count == 2)
        for number in [1, 2] as [UInt64] { outbox.end(number, .acknowledged, to: peers[0], at: wall) }
        outbox.endFragments(to: peers[1], at: wall)
        #expect(Array(outbox.awaitedInboxes).isEmpty && outbox.losses == [.inbox("n\(peers[1])")])
    }

    @Test func `a stubborn message that ends is a loss only where no copy has arrived`() {
        send(1, .stubborn, parts: [1])
        #expect(outbox.recordReceipt(id(1), .arrived, in: "n2", of: peers[0], at: wall) == [])
        #expect(Array(outbox.awaitedInboxes) == [.inbox("n3")])
        for peer in peers { outbox.end(1, .expired, to: peer, at: wall) }
        #expect(outbox.losses == [.inbox("n3")] && states(1) == [.expired, .expired])
    }

    @Test func `a receipt stops a stubborn message whose record was evicted`() {
        send(1, .stubborn, parts: [1])
        for number in 0..<UInt64(Outbox.maxRecords) { send(number + 2, .unreliable, parts: []) }
        #expect(states(1) == nil)
        #expect(outbox.recordReceipt(id(1), .removing, in: "n2", of: peers[0], at: wall) == [1])
        #expect(Array(outbox.awaitedInboxes) == [.inbox("n3")] && outbox.inFlightCount == 1)
    }

    @Test func `a message is delivered to each recipient once all its fragments are acknowledged`() {
        send(1)
        #expect(states(1) == [.sent, .sent])
        outbox.end(1, .acknowledged, to: peers[0], at: wall)
        outbox.end(2, .acknowledged, to: peers[1], at: wall)
        #expect(states(1) == [.sent, .sent])
        outbox.end(2, .acknowledged, to: peers[0], at: wall)
        #expect(states(1) == [.delivered, .sent])
        #expect(outbox.recordReceipt(id(1), .removing, in: "n2", of: peers[0], at: wall) == [])
        #expect(states(1) == [.acked, .sent])
        outbox.end(1, .expired, to: peers[1], at: wall)
        #expect(states(1) == [.acked, .expired])
        // The message had arrived after all.
        #expect(outbox.recordReceipt(id(1), .removing, in: "n3", of: peers[1], at: wall) == [])
        #expect(states(1) == [.acked, .acked])
    }

    @Test func `an idempotency key finds its message unless every recipient rejected it`() {
        #expect(outbox.record(under: "k") == nil)
        for number in 1...3 as ClosedRange<UInt64> {
            var record = MessageRecord(
                id: id(number), delivery: .reliable, ordering: .none, channel: "c", from: "a",
                sent: wall, until: wall)
            record.idempotencyKey = IdempotencyKey(key: "k", fingerprint: number)
            record.recipients = [.init(name: "n2", node: peers[0], state: number == 1 ? .refused : .sent)]
            outbox.add(record)
            #expect(outbox.record(under: "k")?.id == (number == 1 ? nil : id(number)))
        }
        for number in 4..<(4 + UInt64(Outbox.maxRecords)) { send(number) }
        #expect(outbox.record(under: "k") == nil, "it was forgotten with the message")
    }

    @Test func `an acked message never becomes lost, and a lost one never becomes delivered`() {
        send(1)
        _ = outbox.recordReceipt(id(1), .removing, in: "n2", of: peers[0], at: wall)
        outbox.end(1, .lost, to: peers[0], at: wall)
        #expect(states(1)?[0] == .acked)
        outbox.end(1, .lost, to: peers[1], at: wall)
        outbox.end(2, .acknowledged, to: peers[1], at: wall)
        #expect(states(1)?[1] == .lost)
        #expect(
            outbox.recordReceipt(id(1), .removing, in: "n2", of: NodeID(9), at: wall) == [],
            "nobody it was sent to")
        #expect(
            outbox.recordReceipt(id(7), .removing, in: "n2", of: peers[0], at: wall) == [],
            "no message of this node's")
    }

    @Test func `a stubborn message is no longer resent once it is acked`() {
        send(1, .stubborn, parts: [5])
        #expect(outbox.recordReceipt(id(1), .removing, in: "n2", of: peers[0], at: wall) == [5])
        #expect(outbox.recordReceipt(id(1), .removing, in: "n2", of: peers[0], at: wall) == [])
        #expect(outbox.inFlightCount == 1)
        outbox.end(5, .expired, to: peers[1], at: wall)
        #expect(states(1) == [.acked, .expired])
        #expect(outbox.counters[.stubborn] == [.sent: 2, .acked: 1, .expired: 1])
    }

    @Test func `a logged message becomes acked if consumed and expired otherwise`() {
        var record = MessageRecord(
            id: id(1), delivery: .logged, ordering: .total, channel: "c", from: "a",
            sent: WallTime(milliseconds: 0), until: WallTime(milliseconds: 1))
        record.recipients = ["a", "b", "c"].map { .init(name: $0, node: nil, state: .delivered) }
        outbox.add(record, [.stored(7), .inboxFull, .stored(9)])
        outbox.await(id(1))
        #expect(outbox.expectedLogged.map(\.offset).sorted() == [7, 9])
        outbox.end(logged: 8, wasTaken: true, at: wall)
        #expect(outbox.changed.isEmpty && states(1) == [.delivered, .delivered, .delivered])
        outbox.end(logged: 7, wasTaken: true, at: wall)
        outbox.end(logged: 9, wasTaken: false, at: wall)
        #expect(outbox.changed == [id(1)] && states(1) == [.acked, .delivered, .expired])
        #expect(outbox.record(id(1))?.recipients[0].path == [.init(state: .acked, time: wall)])
        #expect(outbox.expectedLogged.isEmpty)
    }

    @Test func `the oldest record is evicted when the outbox is full`() {
        for number in 1...UInt64(Outbox.maxRecords + 1) { send(number, parts: []) }
        #expect(outbox.record(id(1)) == nil && outbox.record(id(2)) != nil)
    }

    // MARK: Encoding

    @Test func `a stamped message round-trips through its encoding`() throws {
        let trace = TraceContext(traceHigh: 1, traceLow: 2, span: 3, isSampled: true, state: "shop=1")
        for (trace, recipient) in [(trace, "n2"), (nil, "")] {
            let note = InboxMessage(
                sender: "a", recipient: recipient, channel: "c", id: id(7), body: [0, 255], trace: trace)
            let stamp = Stamp(lamport: 812, hybrid: HybridTime(WallTime(milliseconds: 5), 3))
            let words = try #require(StampedMessage(StampedMessage(note, stamp).encoded()))
            #expect(words.message == note && words.stamp == stamp)
        }
    }

    @Test func `truncated bytes and out-of-range times are rejected without crashing`() {
        let note = InboxMessage(sender: "a", recipient: "n2", channel: "c", id: id(7), body: [1, 2, 3])
        let whole = StampedMessage(note, Stamp(lamport: 1, hybrid: nil)).encoded()
        for count in 0..<(whole.count - 3) { #expect(StampedMessage(Array(whole.prefix(count))) == nil) }
        // Times outside the supported calendar range.
        for milliseconds in [-1, 253_402_300_800_000, Int64.max] {
            let time = HybridTime(WallTime(milliseconds: milliseconds))
            #expect(StampedMessage(StampedMessage(note, Stamp(hybrid: time)).encoded()) == nil)
        }
    }
}
