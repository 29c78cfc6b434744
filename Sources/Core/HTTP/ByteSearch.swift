// Searches that test eight bytes at a time.

/// Eight bytes. Its tests return a mask whose lowest set bit is in the first matching byte.
struct ByteWord {
    private static var ones: UInt64 { 0x0101_0101_0101_0101 }
    let bits: UInt64

    /// `limit` must be at most 128.
    @inline(__always) func below(_ limit: UInt8) -> UInt64 {
        (bits &- Self.ones &* UInt64(limit)) & ~bits & (Self.ones << 7)
    }

    @inline(__always) func equal(to byte: UInt8) -> UInt64 {
        ByteWord(bits: bits ^ Self.ones &* UInt64(byte)).below(1)
    }
}

/// Returns the offset of the first matching byte in `range`, or the range's end if there is none.
@inline(__always) func firstOffset(
    _ bytes: Span<UInt8>, _ range: Range<Int>, matching test: (ByteWord) -> UInt64
) -> Int {
    var offset: Int = range.lowerBound
    while offset < range.upperBound, offset + 8 <= bytes.count {
        // Safe: the load is bounds-checked, and every bit pattern is an integer.
        let bits = unsafe bytes.bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: UInt64.self)
        let mask: UInt64 = test(ByteWord(bits: bits.littleEndian))
        if mask != 0 { return min(offset + mask.trailingZeroBitCount / 8, range.upperBound) }
        offset += 8
    }
    while offset < range.upperBound, test(ByteWord(bits: UInt64(bytes[offset]))) & 0x80 == 0 { offset += 1 }
    return min(offset, range.upperBound)
}

/// Returns the offset of the first line feed at or after `start`.
func firstLineFeed(_ bytes: Span<UInt8>, from start: Int) -> Int? {
    let offset: Int = firstOffset(bytes, start..<bytes.count) { $0.equal(to: 10) }
    return offset < bytes.count ? offset : nil
}
