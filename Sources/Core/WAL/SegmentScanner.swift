// Reads log records: from segment files during recovery, and from files or unsynced write buffers for slow
// followers.

import CPrimitives
import Primitives

/// A sliding read buffer over a file.
struct FileWindow {
    private let file: DiskFile?
    /// The offset at which the readable data ends.
    let size: Int
    private(set) var bytes: [UInt8]
    private var start: Int
    private var count: Int

    /// Reads `file`, which has `size` bytes, `chunk` bytes at a time.
    init(_ file: DiskFile, size: Int, chunk: Int) {
        self.file = file
        self.size = size
        bytes = [UInt8](repeating: 0, count: min(chunk, size))
        start = 0
        count = 0
    }

    /// Creates a window over the in-memory bytes of records that are not written yet, instead of over a file.
    init(pending batch: Batch) {
        file = nil
        size = batch.end
        bytes = batch.bytes
        start = batch.offset
        count = batch.bytes.count
    }

    /// Whether the window reads unwritten records from memory instead of from a file.
    var isPending: Bool { file == nil }

    /// Returns the position in `bytes` of the `wanted` bytes at file offset `offset`, reading them if needed.
    /// Nil if they are out of range.
    mutating func position(
        of offset: Int, count wanted: Int, on disk: some Disk
    ) throws(DiskError) -> Int? {
        guard wanted <= size - offset else { return nil }
        if offset >= start && wanted <= start + count - offset { return offset - start }
        guard let file else { return nil }
        if wanted > bytes.count { bytes = [UInt8](repeating: 0, count: wanted) }
        count = 0
        count = try disk.read(file, at: offset, into: &bytes)
        start = offset
        return wanted <= count ? 0 : nil
    }
}

/// A valid record.
struct FoundRecord {
    var header: RecordHeader
    /// The record's offset in the file.
    var offset: Int
    /// The payload's offset in the `FileWindow` buffer.
    var payload: Int
    /// The checksum of the record before.
    var chain: UInt32
}

/// Iterates over the records of one segment. The type is not generic over `Disk`, which avoids a Swift type
/// metadata lookup per record.
struct SegmentScanner {
    let sequence: UInt64
    var window: FileWindow
    /// The offset of the next record.
    private(set) var offset: Int
    /// The checksum of the record before.
    private(set) var chain: UInt32
    private let seed: UInt32
    private let group: UInt64

    init(_ window: FileWindow, sequence: UInt64, identity: DirectoryIdentity, offset: Int, chain: UInt32) {
        self.window = window
        self.sequence = sequence
        self.offset = offset
        self.chain = chain
        seed = SegmentHeader.seed(sequence: sequence, salt: identity.salt)
        group = identity.group.rawValue
    }

    /// Seeks to a record whose location is known.
    mutating func seek(to offset: Int, chain: UInt32) {
        self.offset = offset
        self.chain = chain
    }

    /// The next record, or nil where the records end.
    mutating func next(on disk: some Disk) throws(DiskError) -> FoundRecord? {
        if let found = try candidate(at: offset, on: disk) { return accept(found) }
        // If an earlier recovery found the end of the log here, it continued with a restart record at the
        // next sector boundary. Look for that record.
        let sector = aligned(offset, to: SegmentHeader.byteCount)
        guard sector > offset, let found = try candidate(at: sector, on: disk), found.header.kind == .restart
        else {
            return nil
        }
        return accept(found)
    }

    private mutating func accept(_ found: FoundRecord) -> FoundRecord {
        let end = found.offset + found.header.recordBytes
        offset = found.header.endsBatch ? aligned(end, to: SegmentHeader.byteCount) : end
        chain = found.header.checksum
        return found
    }

    private mutating func candidate(at offset: Int, on disk: some Disk) throws(DiskError) -> FoundRecord? {
        guard let position = try window.position(of: offset, count: RecordHeader.byteCount, on: disk),
            let header = RecordHeader(window.bytes, at: position, seed: seed)
        else { return nil }
        var continuesChain = header.previous == chain
        if isPlanted(.resurrectsOldRecords) { continuesChain = true }
        guard continuesChain, header.group == group, Int(header.durableBelow) <= offset,
            header.recordBytes <= window.size - offset,
            let whole = try window.position(of: offset, count: header.recordBytes, on: disk)
        else { return nil }
        let payload = whole + RecordHeader.byteCount
        let body = window.bytes[payload..<whole + header.recordBytes]
        var isIntact = CRC32C.checksum(body, continuing: seed) == header.bodyChecksum
        if isPlanted(.acceptsTornRecord) { isIntact = true }
        guard isIntact else { return nil }
        return FoundRecord(header: header, offset: offset, payload: payload, chain: chain)
    }

    /// Whether a torn record follows the last valid one: its header is valid for this segment, but the record
    /// is not.
    mutating func isTorn(on disk: some Disk) throws(DiskError) -> Bool {
        let position = try window.position(of: offset, count: RecordHeader.byteCount, on: disk)
        return position.map { RecordHeader(window.bytes, at: $0, seed: seed) != nil } ?? false
    }

    /// Distinguishes corruption from a torn tail. Searches past the last valid record for a later header
    /// which shows that the unreadable data had been synced, and returns that header's offset. Headers from
    /// the same unsynced write prove nothing and are ignored.
    mutating func proofOfLoss(on disk: some Disk) throws(DiskError) -> Int? {
        let end = offset
        var position = aligned(end + 1, to: 8)
        while position + RecordHeader.byteCount <= window.size {
            let span = min(window.bytes.count & ~7, window.size - position)
            guard span >= RecordHeader.byteCount,
                let first = try window.position(of: position, count: span, on: disk)
            else {
                return nil
            }
            var step = 0
            // Most of a new segment is preallocated zeros. Only the last candidate is left to the loop.
            if unsafe parley_is_zero(window.bytes, first + span) {
                step = (span - RecordHeader.byteCount) & ~7
            }
            while step + RecordHeader.byteCount <= span {
                let durable: UInt32 = load(window.bytes, at: first + step + 16)
                if Int(durable) > end, Int(durable) <= position + step,
                    let header = RecordHeader(window.bytes, at: first + step, seed: seed),
                    header.group == group
                {
                    return position + step
                }
                step += 8
            }
            position += step
        }
        return nil
    }
}
