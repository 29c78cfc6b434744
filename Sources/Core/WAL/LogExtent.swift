// A record of how far the log reached. It is stored away from the log's end, so that damage there can't erase
// its own evidence. Layout and meaning: WAL.docc/LogFormat.md.

import Consensus
import Primitives

/// The state that a node may report to its peers once a batch is durable.
struct Promise: Equatable {
    var last: LogPosition = .origin
    var term: Term = .zero
    var vote: NodeID?
}

/// One sector of a segment's trailer, or of the extent file.
struct LogExtent: Equatable {
    static let byteCount: Int = SegmentHeader.byteCount
    /// A segment ends with two extents, because a power failure may destroy the one that is being written.
    static let trailerBytes: Int = 2 * byteCount
    private static let magic: UInt32 = 0x5458_4550
    private static let checkedBytes: Int = 64

    /// Orders the extents of one file.
    var number: UInt64 = 0
    /// The segment's sequence number.
    var sequence: UInt64 = 0
    /// The segment's records were durable up to this offset.
    var durableEnd: Int = 0
    var promise: Promise = Promise()

    /// Overwrites the first bytes of `sector`, so that one buffer serves every write.
    func encode(into sector: inout [UInt8], seed: UInt32) {
        func store(_ word: UInt64, at offset: Int) {
            unsafe sector.withUnsafeMutableBytes {
                unsafe $0.storeBytes(of: word.littleEndian, toByteOffset: offset, as: UInt64.self)
            }
        }
        precondition(sector.count == Self.byteCount)
        store(number, at: 8)
        store(sequence, at: 16)
        store(UInt64(durableEnd), at: 24)
        store(promise.last.index.rawValue, at: 32)
        store(promise.last.term.rawValue, at: 40)
        store(promise.term.rawValue, at: 48)
        store(promise.vote?.rawValue ?? 0, at: 56)
        let checksum: UInt32 = CRC32C.checksum(sector[8..<Self.checkedBytes], continuing: seed)
        store(UInt64(Self.magic) | UInt64(checksum) << 32, at: 0)
    }

    /// Returns the valid extents among `count` consecutive sectors of a file.
    static func read(
        _ count: Int, from file: DiskFile, at offset: Int, seed: UInt32, on disk: some Disk
    ) throws(DiskError) -> [LogExtent] {
        var bytes: [UInt8] = [UInt8](repeating: 0, count: count * byteCount)
        _ = try disk.read(file, at: offset, into: &bytes)
        return (0..<count).compactMap { decode(bytes, at: $0 * byteCount, seed: seed) }
    }

    private static func decode(_ bytes: [UInt8], at start: Int, seed: UInt32) -> LogExtent? {
        func word(_ offset: Int) -> UInt64 { load(bytes, at: start + offset) }
        let checksum: UInt32 = CRC32C.checksum(bytes[start + 8..<start + checkedBytes], continuing: seed)
        guard word(0) == UInt64(magic) | UInt64(checksum) << 32 else { return nil }
        let promise: Promise = Promise(
            last: LogPosition(index: LogIndex(word(32)), term: Term(word(40))), term: Term(word(48)),
            vote: word(56) == 0 ? nil : NodeID(word(56)))
        return LogExtent(
            number: word(8), sequence: word(16), durableEnd: Int(clamping: word(24)), promise: promise)
    }
}
