import Primitives
import Testing

@testable import Messaging

@Suite struct `Message fragmentation` {
    private func bytes(_ count: Int) -> [UInt8] { (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 31) } }

    @Test(arguments: [
        0, 1, Fragment.partBytes - 1, Fragment.partBytes, Fragment.partBytes + 1, 64 << 10,
        Fragment.maxMessageBytes,
    ]) func `a message is reassembled from reordered and duplicated fragments`(_ count: Int) {
        let sent = bytes(count)
        var random = SeededRandom(seed: UInt64(count))
        var parts = Fragment.parts(of: sent, number: 7)
        #expect(parts.allSatisfy { $0.count <= Link.maxMessageBytes })
        #expect(parts.count == max(1, (count + Fragment.partBytes - 1) / Fragment.partBytes))
        for index in parts.indices.reversed() {
            parts.swapAt(index, Int(random.next(below: UInt64(index + 1))))
        }
        var reassembler = Reassembler()
        var got: [[UInt8]] = []
        for part in parts {
            if let parcel = reassembler.receive(part[...]) { got.append(parcel) }
            if parts.count > 1, got.isEmpty { #expect(reassembler.receive(part[...]) == nil) }
        }
        #expect(got == [sent])
    }

    @Test func `a message over the size limit is not fragmented`() {
        #expect(Fragment.parts(of: bytes(Fragment.maxMessageBytes + 1), number: 1).isEmpty)
    }

    @Test func `interleaved messages do not mix, and the oldest incomplete one is evicted`() {
        var reassembler = Reassembler()
        let all = (0..<UInt64(Reassembler.maxIncomplete + 1)).map {
            Fragment.parts(of: bytes(1_500), number: $0)
        }
        for parts in all { #expect(reassembler.receive(parts[0][...]) == nil) }
        #expect(reassembler.abandoned == 1)
        #expect(reassembler.receive(all[0][1][...]) == nil, "its first part was forgotten")
        #expect(reassembler.receive(all[2][1][...]) == bytes(1_500))
        #expect(reassembler.receive(all[Reassembler.maxIncomplete][1][...]) == bytes(1_500))
    }

    @Test func `malformed fragments are counted and ignored`() {
        var reassembler = Reassembler()
        let parts = Fragment.parts(of: bytes(2_500), number: 3)
        for count in 0..<12 { #expect(reassembler.receive(parts[0].prefix(count)) == nil) }
        #expect(reassembler.malformed == 12)
        // Invalid fragments: an index out of range, a count of zero, too many fragments, a short non-final
        // one, and a mismatched count.
        for (part, count, length) in [(3, 3, 10), (0, 0, 10), (0, 257, Fragment.partBytes), (0, 2, 10)] {
            var writer = ByteWriter()
            writer.fixed(UInt64(9))
            writer.fixed(UInt16(part))
            writer.fixed(UInt16(count))
            writer.raw([UInt8](repeating: 1, count: length))
            #expect(reassembler.receive(writer.bytes[...]) == nil)
        }
        #expect(reassembler.malformed == 16)
        #expect(reassembler.receive(parts[0][...]) == nil)
        var other = Fragment.parts(of: bytes(1_500), number: 3)[1]
        #expect(reassembler.receive(other[...]) == nil)
        #expect(reassembler.malformed == 17, "three parts it has, and this one says two")
        other = parts[1]
        #expect(reassembler.receive(other[...]) == nil)
        #expect(reassembler.receive(parts[2][...]) == bytes(2_500))
    }
}
