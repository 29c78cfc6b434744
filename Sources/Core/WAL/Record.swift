// The 48 bytes in front of every payload. Layout and meaning: WAL.docc/LogFormat.md.

import Primitives

/// The header of one record.
struct RecordHeader: Equatable {
    enum Kind: UInt8 {
        case entry = 1
        case hardState = 2
        case restart = 3
    }

    static let byteCount = 48
    private static let endsBatchFlag: UInt8 = 1

    /// The checksum of the other header fields, which include the body's checksum. The next record stores it
    /// in `previous`.
    var checksum: UInt32 = 0
    var bodyChecksum: UInt32
    /// The checksum of the record before.
    var previous: UInt32
    /// The payload's length.
    var length: UInt32
    /// Everything before this offset in the segment was durable when the record was written.
    var durableBelow: UInt32
    var kind: Kind
    var entryKind: UInt8
    var endsBatch: Bool
    var group: UInt64
    var index: UInt64
    var term: UInt64

    /// Bytes of the record, with header and padding.
    var recordBytes: Int { Self.recordBytes(payload: Int(length)) }

    /// Bytes of a record whose payload has `payload` bytes.
    static func recordBytes(payload: Int) -> Int { byteCount + aligned(payload, to: 8) }

    /// Returns the header encoded as six 64-bit words, and its checksum computed from `seed`.
    func words(seed: UInt32) -> (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, checksum: UInt32) {
        let flags = endsBatch ? Self.endsBatchFlag : 0
        let third =
            UInt64(durableBelow) | UInt64(kind.rawValue) << 32 | UInt64(entryKind) << 40 | UInt64(flags) << 48
        var words = (
            (UInt64(bodyChecksum) << 32).littleEndian, (UInt64(previous) | UInt64(length) << 32).littleEndian,
            third.littleEndian, group.littleEndian, index.littleEndian, term.littleEndian
        )
        let checksum = unsafe withUnsafeBytes(of: &words) {
            unsafe CRC32C.checksum(UnsafeRawBufferPointer(rebasing: $0[4...]), continuing: seed)
        }
        let first = (UInt64(checksum) | UInt64(bodyChecksum) << 32).littleEndian
        return (first, words.1, words.2, words.3, words.4, words.5, checksum)
    }

    /// Decodes a record header, or returns nil unless its checksum is valid.
    ///
    /// Recovery probes many offsets that hold no header, so the cheapest checks come first.
    init?(_ bytes: [UInt8], at offset: Int, seed: UInt32) {
        precondition(offset >= 0 && offset + Self.byteCount <= bytes.count)
        guard let kind = Kind(rawValue: bytes[offset + 20]), bytes[offset + 23] == 0,
            bytes[offset + 22] & ~Self.endsBatchFlag == 0
        else { return nil }
        let stored: UInt32 = load(bytes, at: offset)
        guard CRC32C.checksum(bytes[offset + 4..<offset + Self.byteCount], continuing: seed) == stored else {
            return nil
        }
        checksum = stored
        bodyChecksum = load(bytes, at: offset + 4)
        previous = load(bytes, at: offset + 8)
        length = load(bytes, at: offset + 12)
        durableBelow = load(bytes, at: offset + 16)
        self.kind = kind
        entryKind = bytes[offset + 21]
        endsBatch = bytes[offset + 22] != 0
        group = load(bytes, at: offset + 24)
        index = load(bytes, at: offset + 32)
        term = load(bytes, at: offset + 40)
    }

    init(
        bodyChecksum: UInt32, previous: UInt32, length: UInt32, durableBelow: UInt32, kind: Kind,
        entryKind: UInt8,
        endsBatch: Bool = false, group: UInt64, index: UInt64, term: UInt64
    ) {
        self.bodyChecksum = bodyChecksum
        self.previous = previous
        self.length = length
        self.durableBelow = durableBelow
        self.kind = kind
        self.entryKind = entryKind
        self.endsBatch = endsBatch
        self.group = group
        self.index = index
        self.term = term
    }
}

/// `count` rounded up to a multiple of `unit`, a power of two.
func aligned(_ count: Int, to unit: Int) -> Int { (count + unit - 1) & ~(unit - 1) }

/// Returns the little-endian number at `offset`.
func load<Number: FixedWidthInteger>(_ bytes: [UInt8], at offset: Int, as: Number.Type = Number.self)
    -> Number
{
    precondition(offset >= 0 && offset + Number.bitWidth / 8 <= bytes.count)
    return unsafe bytes.withUnsafeBytes {
        Number(littleEndian: unsafe $0.loadUnaligned(fromByteOffset: offset, as: Number.self))
    }
}
