import API
import Clocks
import Links
import Primitives
import Replication
import Store
import Testing

@testable import NodeServices

@Suite struct `Encoding of inbox messages and global snapshot items` {
    private let cuts = [
        GlobalSnapshotID(origin: NodeID(1), number: 1 << 50), GlobalSnapshotID(origin: NodeID(3), number: 7),
    ]

    private func words(_ count: Int) -> StampedMessage {
        var stamp = Stamp(lamport: 5, hybrid: HybridTime(WallTime(milliseconds: 9), 2))
        stamp.vector = VectorTime(["n1": 300, "n2": 1])
        let note = InboxMessage(
            sender: "a", recipient: "b", channel: "c", id: RequestID(high: 1, low: 2),
            body: [UInt8](repeating: 7, count: count))
        return StampedMessage(note, stamp, after: cuts)
    }

    @Test func `a stamped message round-trips, and a truncated one is rejected`() throws {
        let sent = words(3)
        let came = try #require(StampedMessage(sent.encoded()))
        #expect(came.message == sent.message && came.stamp == sent.stamp && came.snapshots == cuts)
        let plain = try #require(StampedMessage(StampedMessage(sent.message, Stamp()).encoded()))
        #expect(plain.stamp == Stamp() && plain.snapshots.isEmpty)
        for length in 0..<50 { #expect(StampedMessage(Array(sent.encoded().prefix(length))) == nil) }
    }

    @Test func `the vector clock is dropped when the message would exceed the size limit`() throws {
        let sent = words(100)
        let bytes = sent.encoded(within: sent.encoded().count - 1)
        let came = try #require(StampedMessage(bytes))
        #expect(came.stamp.vector == nil && came.stamp.lamport == 5 && came.message == sent.message)
        #expect(sent.encoded(within: sent.encoded().count) == sent.encoded())
    }

    @Test func `a logged message's context round-trips and drops an oversized vector clock`() {
        let letter = GlobalSnapshotStamp(node: NodeID(2), process: 1 << 50, snapshots: cuts)
        let sent = LoggedContext(words(0).stamp, letter)
        let came = LoggedContext(sent.encoded())
        #expect(came.stamp == sent.stamp && came.marker == letter)
        #expect(LoggedContext([]).stamp == Stamp() && LoggedContext([1, 2]).marker.snapshots.isEmpty)
        var long = sent
        long.stamp.vector = VectorTime(
            Dictionary(uniqueKeysWithValues: (0..<60).map { ("node-\($0)", UInt64($0 + 1)) }))
        let shorter = LoggedContext(long.encoded())
        #expect(long.encoded().count <= Limits.messageContextBytes)
        #expect(shorter.stamp.vector == nil && shorter.stamp.lamport == 5 && shorter.marker == letter)
    }

    @Test func `snapshot items round-trip through chunks`() throws {
        var pieces = GlobalSnapshotChunker(maxBytes: 1 << 20)
        let state = ParticipantState(
            json: [UInt8](repeating: 49, count: 20_000), time: WallTime(milliseconds: 5),
            stamp: words(0).stamp)
        pieces.add(.process("a", state))
        pieces.add(.process("b", nil))
        for index in 0..<4 { pieces.add(.message(words(20_000), to: "b", isInInbox: index % 2 == 0)) }
        pieces.add(.logged(17, words(3), to: "c"))
        let packed = try #require(pieces.take())
        #expect(packed.count == 3)
        var found: [String] = []
        for item in packed.flatMap(GlobalSnapshotItem.all(in:)) {
            switch item {
            case .process(let name, let shown):
                #expect(shown == (name == "a" ? state : nil))
                found.append(name)
            case .message(let came, let inbox, let isInInbox):
                #expect(came.message == words(20_000).message)
                found.append("\(inbox) \(isInInbox)")
            case .logged(let number, let came, let inbox):
                #expect(came.message == words(3).message)
                found.append("\(inbox) \(number)")
            }
        }
        #expect(found == ["a", "b", "b true", "b false", "b true", "b false", "c 17"])
        var small = GlobalSnapshotChunker(maxBytes: 100)
        small.add(.process("a", state))
        #expect(small.isFull && small.take() == nil)
    }
}
