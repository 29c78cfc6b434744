// String scanning dominates the cost of reading and writing JSON strings, so these functions scan eight bytes
// at a time.

/// Returns the number of bytes from `start` that need no escaping in a JSON string: printable ASCII except
/// `"` and `\`.
func plainPrefix(_ bytes: Span<UInt8>, from start: Int) -> Int {
    let raw = unsafe bytes.bytes
    var position = start
    while position + 8 <= bytes.count {
        // Safe: the eight bytes are inside the span, and every bit pattern is a valid `UInt64`.
        let word = unsafe raw.unsafeLoadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian
        let quotes = word ^ 0x2222_2222_2222_2222
        let escapes = word ^ 0x5c5c_5c5c_5c5c_5c5c
        let control = word &- 0x2020_2020_2020_2020
        let special =
            (control & ~word | (quotes &- ones) & ~quotes | (escapes &- ones) & ~escapes | word) & ones << 7
        // The lowest set bit of `special` marks the first byte that is not plain ASCII. Higher bits may be
        // false positives from the subtractions' borrows.
        if special != 0 { return position + special.trailingZeroBitCount / 8 - start }
        position += 8
    }
    while position < bytes.count, isPlain(bytes[position]) { position += 1 }
    return position - start
}

/// Whether no byte needs escaping. It checks sixteen bytes at a time.
func isPlainText(_ bytes: Span<UInt8>) -> Bool {
    typealias Block = SIMD16<Int8>
    guard bytes.count >= Block.scalarCount else { return plainPrefix(bytes, from: 0) == bytes.count }
    return unsafe bytes.withUnsafeBytes { raw in
        @inline(__always) func special(at offset: Int) -> SIMDMask<Block> {
            // Safe: the block is inside the span. As signed numbers, non-ASCII bytes are negative.
            let block = unsafe raw.loadUnaligned(fromByteOffset: offset, as: Block.self)
            let (control, quote) = (block .< Block(repeating: 0x20), block .== Block(repeating: 0x22))
            return control .| quote .| (block .== Block(repeating: 0x5c))
        }
        let last = raw.count - Block.scalarCount
        var (found, offset) = (special(at: last), 0)
        while offset < last {
            found .|= special(at: offset)
            offset &+= Block.scalarCount
        }
        // `any` would test the lanes one by one. Safe: both types have sixteen bytes.
        let halves = unsafe unsafeBitCast(found, to: SIMD2<UInt64>.self)
        return halves.x | halves.y == 0
    }
}

private let ones: UInt64 = 0x0101_0101_0101_0101

private func isPlain(_ byte: UInt8) -> Bool {
    byte >= 0x20 && byte < 0x80 && byte != UInt8(ascii: "\"") && byte != UInt8(ascii: "\\")
}

/// Returns the length of the multibyte UTF-8 sequence at `position` (Unicode, table 3-7), or nil if it is
/// malformed, overlong, a surrogate or above U+10FFFF.
func sequenceLength(_ bytes: Span<UInt8>, at position: Int) -> Int? {
    let length: Int
    var second: ClosedRange<UInt8> = 0x80...0xbf
    switch bytes[position] {
    case 0xc2...0xdf: length = 2
    case 0xe0: (length, second) = (3, 0xa0...0xbf)
    case 0xed: (length, second) = (3, 0x80...0x9f)
    case 0xe1...0xef: length = 3
    case 0xf0: (length, second) = (4, 0x90...0xbf)
    case 0xf4: (length, second) = (4, 0x80...0x8f)
    case 0xf1...0xf3: length = 4
    default: return nil
    }
    guard bytes.count - position >= length, second.contains(bytes[position + 1]) else { return nil }
    for index in position + 2..<max(position + 2, position + length) where bytes[index] & 0xc0 != 0x80 {
        return nil
    }
    return length
}

/// Whether `bytes` are well-formed UTF-8.
func isUTF8(_ bytes: Span<UInt8>) -> Bool {
    var position = 0
    while position < bytes.count {
        position += plainPrefix(bytes, from: position)
        guard position < bytes.count else { return true }
        if bytes[position] < 0x80 {
            position += 1
        } else if let length = sequenceLength(bytes, at: position) {
            position += length
        } else {
            return false
        }
    }
    return true
}

/// The value of a hexadecimal digit.
func hexValue(_ byte: UInt8) -> UInt16? {
    switch byte {
    case 48...57: UInt16(byte) - 48
    case 65...70: UInt16(byte) - 55
    case 97...102: UInt16(byte) - 87
    default: nil
    }
}
