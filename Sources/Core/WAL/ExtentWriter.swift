import Primitives

/// Records each batch in its segment's trailer, and in the extent file, which outlives a lost segment. The
/// file stands beside the log directory, so that it also outlives an older copy of that directory.
///
/// The file's first two sectors take turns in naming the newest segment, and are synced. The third follows
/// every batch without a sync, so it may lag after a power failure.
struct ExtentWriter {
    private static let sectors: Int = 3

    private let path: String
    private let salt: UInt32
    private(set) var file: DiskFile?
    /// The newest extent in the file; nil if the file must be created.
    private var recorded: LogExtent?
    /// The segment that this process has durably named in the file.
    private var anchor: UInt64?
    /// The newest extent in the newest segment's trailer; nil if it has none.
    private var trailer: LogExtent?
    private var sector: [UInt8] = [UInt8](repeating: 0, count: LogExtent.byteCount)

    init(directory: String, salt: UInt32, recorded: LogExtent?, trailer: LogExtent?) {
        path = Self.path(beside: directory)
        self.salt = salt
        self.recorded = recorded
        self.trailer = trailer
    }

    static func path(beside directory: String) -> String { directory + ".extent" }

    /// Returns the newest extent in a log directory's file, or nil if the file is missing or unreadable.
    static func read(in directory: String, salt: UInt32, on disk: some Disk) throws(DiskError) -> LogExtent? {
        do throws(DiskError) {
            let file: DiskFile = try disk.open(path(beside: directory))
            defer { disk.close(file) }
            try disk.syncAndDropCache(file)
            return try LogExtent.read(sectors, from: file, at: 0, seed: salt, on: disk)
                .max { ($0.number, $0.durableEnd) < ($1.number, $1.durableEnd) }
        } catch {
            guard [DiskError.noEntry, DiskError.inputOutput].contains(error.code), error.operation != .sync
            else { throw error }
            return nil
        }
    }

    /// Creates the file if needed. That must precede the first trailer, which shows that the file existed.
    mutating func open(on disk: some Disk) throws(DiskError) {
        guard file == nil else { return }
        guard recorded == nil else { return file = try disk.open(path) }
        let created: DiskFile = try disk.create(path)
        do throws(DiskError) {
            LogExtent().encode(into: &sector, seed: salt)
            try disk.write(Array(repeatElement(sector, count: Self.sectors).joined()), to: created, at: 0)
            try disk.sync(created)
            try disk.syncDirectory(String(path[..<(path.lastIndex(of: "/") ?? path.startIndex)]))
        } catch {
            disk.close(created)
            throw error
        }
        (file, recorded) = (created, LogExtent())
    }

    /// Describes a batch in the trailer of its segment. The caller must sync both together.
    mutating func writeTrailer(for batch: Batch, to segment: DiskFile, on disk: some Disk) throws(DiskError) {
        // A new segment gets its name only once its first batch is durable.
        let extent: LogExtent = LogExtent(
            number: (trailer?.number ?? 0) + 1, sequence: batch.sequence,
            durableEnd: batch.isNew ? batch.end : batch.durableEnd, promise: batch.promise)
        extent.encode(into: &sector, seed: SegmentHeader.seed(sequence: batch.sequence, salt: salt))
        let start: Int = batch.capacity - LogExtent.trailerBytes
        if batch.isNew || trailer == nil {
            try disk.write(sector + sector, to: segment, at: start)
        } else {
            try disk.write(sector, to: segment, at: start + Int(extent.number % 2) * LogExtent.byteCount)
        }
        trailer = extent
    }

    /// Records that the newest segment is durable up to `end`. Nothing in a new segment may be acknowledged
    /// before this has succeeded.
    mutating func recordDurable(_ sequence: UInt64, end: Int, on disk: some Disk) throws(DiskError) {
        guard let file, var extent = recorded else { return }
        let isNewSegment: Bool = anchor != sequence
        guard isNewSegment || extent.durableEnd != end else { return }
        (extent.sequence, extent.durableEnd) = (sequence, end)
        if isNewSegment { extent.number += 1 }
        extent.encode(into: &sector, seed: salt)
        let slot: Int = isNewSegment ? Int(extent.number % 2) : 2
        try disk.write(sector, to: file, at: slot * LogExtent.byteCount)
        if isNewSegment { try disk.sync(file) }
        (recorded, anchor) = (extent, sequence)
    }
}
