// The receive state of a link. It starts afresh each time the peer restarts.

internal import Primitives

/// The sequence numbers received so far, and the FIFO messages that are waiting for their predecessors.
struct ReceiveWindow: Sendable {
    /// The size of the receive window: how many sequence numbers are tracked, starting at the first missing
    /// one.
    static let window = 768
    private static let wordCount = window / 64

    /// The lowest sequence number that is still expected. All lower ones were received or will never be sent
    /// again.
    private(set) var next: UInt64 = 1
    /// Bit n is set if `next + n` was received.
    private var received = [UInt64](repeating: 0, count: wordCount)
    private var highest: UInt64 = 0
    private var held: [UInt64: LinkMessage] = [:]
    /// All buffered messages with a sequence number below this one have already been removed from ``held``.
    private var released: UInt64 = 1
    private(set) var heldBytes = 0

    /// Returns whether a sequence number within the window was received.
    func has(_ number: UInt64) -> Bool {
        guard number >= next else { return true }
        let index = Int(number - next)
        return received[index >> 6] >> UInt64(index & 63) & 1 == 1
    }

    /// Whether a sequence number below the highest received one is missing.
    var hasGap: Bool { highest >= next }

    /// Returns whether a higher sequence number was already received.
    func isBelowHighest(_ number: UInt64) -> Bool { number < highest }

    /// Records a sequence number, which must be below ``next`` plus ``window``.
    mutating func record(_ number: UInt64) {
        guard number >= next else { return }
        highest = max(highest, number)
        if number == next, highest == number {
            next += 1
            return
        }
        let index = Int(number - next)
        received[index >> 6] |= 1 << UInt64(index & 63)
        advance()
    }

    /// Buffers a message that arrived out of order.
    mutating func hold(_ message: LinkMessage, as number: UInt64) {
        // Copy the bytes, because a slice would retain the whole payload.
        held[number] = LinkMessage(
            guarantee: message.guarantee, kind: message.kind, bytes: Array(message.bytes)[...])
        heldBytes += message.bytes.count
    }

    /// Skips the sequence numbers below `floor`, which the peer will not send again.
    mutating func skip(to floor: UInt64) {
        guard floor > next else { return }
        shift(by: floor - next)
        advance()
    }

    private mutating func advance() {
        var run: UInt64 = 0
        for word in received {
            let ones = UInt64((~word).trailingZeroBitCount)
            run += ones
            if ones < 64 { break }
        }
        if run > 0 { shift(by: run) }
    }

    private mutating func shift(by count: UInt64) {
        next += count
        guard count < UInt64(Self.window) else {
            for index in received.indices { received[index] = 0 }
            return
        }
        let (whole, bits) = (Int(count >> 6), count & 63)
        for index in 0..<Self.wordCount {
            let low = index + whole < Self.wordCount ? received[index + whole] : 0
            let high = index + whole + 1 < Self.wordCount ? received[index + whole + 1] : 0
            received[index] = bits == 0 ? low : low >> bits | high << (64 - bits)
        }
    }

    /// Removes and returns, in order, the buffered messages that no longer have missing predecessors.
    mutating func release() -> [LinkMessage] {
        defer { released = next }
        guard !held.isEmpty else { return [] }
        // ``next`` may have jumped far ahead. If so, scan the buffered messages rather than the whole range
        // of skipped sequence numbers.
        let ready =
            next - released <= UInt64(Self.window)
            ? (released..<next).filter { held[$0] != nil } : held.keys.filter { $0 < next }.sorted()
        return ready.compactMap { number in
            let message = held.removeValue(forKey: number)
            heldBytes -= message?.bytes.count ?? 0
            return message
        }
    }

    var heldCount: Int { held.count }

    /// Writes ``received`` as a length-prefixed bitmap, least significant byte first, without trailing zero
    /// bytes.
    func writeBitmap(to writer: inout ByteWriter) {
        guard hasGap else { return writer.byte(0) }
        let last = received.lastIndex { $0 != 0 } ?? 0
        let count = last * 8 + (71 - received[last].leadingZeroBitCount) / 8
        writer.byte(UInt8(count))
        for index in 0..<count {
            writer.byte(UInt8(truncatingIfNeeded: received[index >> 3] >> UInt64((index & 7) * 8)))
        }
    }
}
