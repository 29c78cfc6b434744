import Primitives

/// A set of hashes with a fixed size. It may contain others by mistake, but never misses one.
struct BloomFilter: BinaryCodable, Equatable {
    // These two are part of the format. With 10,000 hashes, one in 800 others is contained too.
    static let byteCount: Int = 32 << 10
    private static let probes: Int = 3

    /// Contains every hash.
    static let full: BloomFilter = BloomFilter(bytes: Array(repeating: .max, count: byteCount))

    /// Empty until the first insertion.
    private var bytes: [UInt8]

    init() { bytes = [] }
    private init(bytes: [UInt8]) { self.bytes = bytes }

    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        bytes = [UInt8](try reader.sized())
        guard bytes.isEmpty || bytes.count == Self.byteCount else { throw .malformed }
    }

    func encode(into writer: inout ByteWriter) { writer.sized(bytes) }

    func contains(_ hash: UInt64) -> Bool {
        !bytes.isEmpty && Self.bits(of: hash).allSatisfy { bytes[$0.index] & $0.mask != 0 }
    }

    mutating func insert(_ hash: UInt64) {
        if bytes.isEmpty { bytes = Array(repeating: 0, count: Self.byteCount) }
        for bit in Self.bits(of: hash) { bytes[bit.index] |= bit.mask }
    }

    mutating func formUnion(_ other: BloomFilter) {
        guard !other.bytes.isEmpty else { return }
        bytes = bytes.isEmpty ? other.bytes : zip(bytes, other.bytes).map { $0 | $1 }
    }

    private static func bits(of hash: UInt64) -> [(index: Int, mask: UInt8)] {
        var random: SeededRandom = SeededRandom(seed: hash)
        return (0..<probes).map { _ in
            let position: Int = Int(random.next() % UInt64(byteCount * UInt8.bitWidth))
            return (position / UInt8.bitWidth, 1 << UInt8(position % UInt8.bitWidth))
        }
    }
}
