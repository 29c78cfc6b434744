import Primitives

/// A 128-bit checksum of all events in a run. Barring collisions, two runs have the same hash only if they
/// were identical.
public struct TraceHash: Sendable, Equatable, CustomStringConvertible {
    private var low: UInt64 = 0x243f_6a88_85a3_08d3
    private var high: UInt64 = 0x1319_8a2e_0370_7344

    /// Creates the hash of an empty run.
    public init() {}

    /// Mixes in a number.
    public mutating func add(_ word: UInt64) {
        low = (low ^ word) &* 0x9e37_79b9_7f4a_7c15
        low ^= low >> 32
        high = (high &+ word) &* 0xd6e8_feb8_6659_fd93
        high ^= high >> 29 ^ low
    }

    /// Mixes in a signed number.
    public mutating func add(_ number: Int64) { add(UInt64(bitPattern: number)) }
    /// Mixes in a number.
    public mutating func add(_ number: Int) { add(UInt64(bitPattern: Int64(number))) }

    /// Mixes in bytes.
    public mutating func add(_ bytes: [UInt8]) {
        add(UInt64(bytes.count))
        unsafe bytes.withUnsafeBytes { bytes in
            var index = 0
            while index + 8 <= bytes.count {
                unsafe add(
                    UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)))
                index += 8
            }
            var rest: UInt64 = 0
            while index < bytes.count {
                rest = unsafe rest << 8 | UInt64(bytes[index])
                index += 1
            }
            add(rest)
        }
    }

    /// Mixes in the hash of another run.
    public mutating func add(_ other: TraceHash) {
        add(other.low)
        add(other.high)
    }

    /// Parses 32 hexadecimal digits. Returns nil for any other text.
    public init?(_ text: String) {
        guard text.utf8.count == 32, let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        (self.high, self.low) = (high, low)
    }

    /// 32 hexadecimal digits.
    public var description: String { hexadecimal(high, digits: 16) + hexadecimal(low, digits: 16) }
}
