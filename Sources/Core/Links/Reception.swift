// The receive state of a link for one process of the peer.

internal import Primitives

/// The sequence numbers received so far, and the FIFO messages that are waiting for their predecessors.
struct Reception: Sendable {
    /// The number of sequence numbers that are tracked from the first missing one.
    static let window = 768
    private static let words = window / 64

    /// All lower sequence numbers were received or will never be sent again.
    private(set) var next: UInt64 = 1
    /// Bit n is set if `next + n` was received.
    private var came = [UInt64](repeating: 0, count: words)
    private var highest: UInt64 = 0
    private var held: [UInt64: LinkMessage] = [:]
    /// ``held`` contains no sequence number below this one.
    private var released: UInt64 = 1
    private(set) var heldBytes = 0

    /// Returns whether a sequence number within the window was received.
    func has(_ number: UInt64) -> Bool {
        guard number >= next else { return true }
        let place = Int(number - next)
        return came[place >> 6] >> UInt64(place & 63) & 1 == 1
    }

    /// Whether a sequence number below the highest received one is missing.
    var hasGap: Bool { highest >= next }

    /// Returns whether a higher sequence number was already received.
    func isBelowHighest(_ number: UInt64) -> Bool { number < highest }

    /// Records a sequence number, which must be below ``next`` plus ``window``.
    mutating func note(_ number: UInt64) {
        guard number >= next else { return }
        highest = max(highest, number)
        if number == next, highest == number {
            next += 1
            return
        }
        let place = Int(number - next)
        came[place >> 6] |= 1 << UInt64(place & 63)
        advance()
    }

    /// Buffers a message that arrived out of order.
    mutating func hold(_ message: LinkMessage, as number: UInt64) {
        // Copy the bytes, because a slice would retain the whole payload.
        held[number] = LinkMessage(rung: message.rung, kind: message.kind, bytes: Array(message.bytes)[...])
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
        for word in came {
            let ones = UInt64((~word).trailingZeroBitCount)
            run += ones
            if ones < 64 { break }
        }
        if run > 0 { shift(by: run) }
    }

    private mutating func shift(by count: UInt64) {
        next += count
        guard count < UInt64(Self.window) else {
            for place in came.indices { came[place] = 0 }
            return
        }
        let (whole, bits) = (Int(count >> 6), count & 63)
        for place in 0..<Self.words {
            let low = place + whole < Self.words ? came[place + whole] : 0
            let high = place + whole + 1 < Self.words ? came[place + whole + 1] : 0
            came[place] = bits == 0 ? low : low >> bits | high << (64 - bits)
        }
    }

    /// Removes and returns, in order, the buffered messages that no longer have missing predecessors.
    mutating func release() -> [LinkMessage] {
        defer { released = next }
        guard !held.isEmpty else { return [] }
        // Scan whichever set is smaller, because the floor may have jumped far ahead.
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
        let last = came.lastIndex { $0 != 0 } ?? 0
        let count = last * 8 + (71 - came[last].leadingZeroBitCount) / 8
        writer.byte(UInt8(count))
        for place in 0..<count {
            writer.byte(UInt8(truncatingIfNeeded: came[place >> 3] >> UInt64((place & 7) * 8)))
        }
    }
}
