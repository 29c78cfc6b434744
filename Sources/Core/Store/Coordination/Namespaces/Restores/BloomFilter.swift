import Primitives

/// A set of hashes with a fixed size. It may contain others by mistake, but never misses one.
///
/// From level 6, it can also hold a limited number of hashes exactly.
struct BloomFilter: BinaryCodable, Equatable {
    // These two are part of the format. With 10,000 hashes, one in 800 others is contained too.
    static let byteCount: Int = 32 << 10
    private static let probes: Int = 3
    private static let maxExact: Int = 30_000
    private static let hashBytes: Int = MemoryLayout<UInt64>.size

    /// Contains every hash.
    static let full: BloomFilter = BloomFilter(bytes: Array(repeating: .max, count: byteCount))

    /// Empty until the first insertion.
    private var bytes: [UInt8]
    /// Sorted and big-endian. They stay encoded, because each delayed write reads the filter from its row.
    private var exact: [UInt8] = []

    init() { bytes = [] }
    private init(bytes: [UInt8]) { self.bytes = bytes }

    /// The encoding is one byte string, so it has no `fields`.
    /// An odd length marks exact hashes. They are followed by the bits, and by whether there are any.
    init(reading reader: inout ByteReader) throws(ByteReaderError) {
        bytes = [UInt8](try reader.sized())
        if !bytes.count.isMultiple(of: 2) {
            let bitBytes: Int = Int(bytes.removeLast()) * Self.byteCount
            guard bitBytes < bytes.count, bytes.count.isMultiple(of: Self.hashBytes) else { throw .malformed }
            exact = Array(bytes.dropLast(bitBytes))
            bytes = Array(bytes.suffix(bitBytes))
        }
        guard bytes.isEmpty || bytes.count == Self.byteCount else { throw .malformed }
    }

    func encode(into writer: inout ByteWriter) {
        let flag: [UInt8] = [bytes.isEmpty ? 0 : 1]
        writer.sized(exact.isEmpty ? bytes : exact + bytes + flag)
    }

    func contains(_ hash: UInt64) -> Bool {
        var range: Range<Int> = exactIndices
        while !range.isEmpty {
            let middle: Int = range.lowerBound + range.count / 2
            let found: UInt64 = exactHash(at: middle)
            if found == hash { return true }
            range = found < hash ? (middle + 1)..<range.upperBound : range.lowerBound..<middle
        }
        return !bytes.isEmpty && Self.bits(of: hash).allSatisfy { bytes[$0.index] & $0.mask != 0 }
    }

    private var exactIndices: Range<Int> { 0..<(exact.count / Self.hashBytes) }

    private func exactHash(at index: Int) -> UInt64 {
        exact[(index * Self.hashBytes)...].prefix(Self.hashBytes).reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Needs level 6. The hashes beyond the limit are inserted as bits.
    mutating func insertExactly(_ hashes: [UInt64]) {
        let all: [UInt64] = Set(exactIndices.map(exactHash) + hashes).sorted()
        for hash in all.dropFirst(Self.maxExact) { insert(hash) }
        exact = []
        for hash in all.prefix(Self.maxExact) {
            for shift in stride(from: 56, through: 0, by: -8) {
                exact.append(UInt8(truncatingIfNeeded: hash >> UInt64(shift)))
            }
        }
    }

    mutating func insert(_ hash: UInt64) {
        if bytes.isEmpty { bytes = Array(repeating: 0, count: Self.byteCount) }
        for bit in Self.bits(of: hash) { bytes[bit.index] |= bit.mask }
    }

    mutating func formUnion(_ other: BloomFilter) {
        if exact.isEmpty {
            exact = other.exact
        } else if !other.exact.isEmpty, other.exact != exact {
            insertExactly(other.exactIndices.map(other.exactHash))
        }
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
