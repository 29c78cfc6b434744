package import Platform
package import Primitives

/// What a final backup needs to know about a replica, besides its log and checkpoints.
///
/// A namespace's replica keeps it in the file `backup-source`, because the catalogue forgets a deleted
/// namespace. An outdated file is still true, since its index and time are lower bounds.
package struct BackupSource: Equatable, Sendable {
    private static let fileName: String = "backup-source"
    private static let maxFileBytes: Int = 256

    /// The name of the namespace or shard; nil for the root replica.
    package var namespace: String?
    package var history: HistoryID?
    /// An entry that is known to be committed. The commit index in the log may be lower.
    var committed: LogIndex
    /// No entry after ``committed`` was committed before this time.
    var completeUntil: WallTime
    /// The last entry that this process has backed up, after a complete full backup. It is not saved.
    var copied: LogIndex?

    package init(
        namespace: String? = nil, history: HistoryID? = nil, committed: LogIndex = .zero,
        completeUntil: WallTime = WallTime(milliseconds: 0), copied: LogIndex? = nil
    ) {
        self.namespace = namespace
        self.history = history
        self.committed = committed
        self.completeUntil = completeUntil
        self.copied = copied
    }

    /// Returns nil if the file is missing or damaged.
    package static func read(from directory: String) -> BackupSource? {
        guard let bytes = try? Files.open("\(directory)/\(fileName)", .read).read(at: 0, count: maxFileBytes)
        else { return nil }
        return try? decode(bytes)
    }

    /// Overwrites the file in place, which needs no space on a full disk.
    package func write(to directory: String) throws(SystemError) {
        guard let namespace else { return }
        var body: ByteWriter = ByteWriter(capacity: Self.maxFileBytes)
        body.sized(Array(namespace.utf8))
        body.counter(history ?? .zero)
        body.counter(committed)
        body.signed(completeUntil.milliseconds)
        var record: ByteWriter = ByteWriter(capacity: Self.maxFileBytes)
        record.sized(body.bytes)
        record.fixed(CRC32C.checksum(body.bytes))
        let file: Descriptor = try Files.open("\(directory)/\(Self.fileName)", .createOrUpdate)
        try file.write(record.bytes, at: 0)
        try file.sync()
        try Files.syncDirectory(directory)
    }

    private static func decode(_ bytes: [UInt8]) throws(ByteReaderError) -> BackupSource {
        var record: ByteReader = ByteReader(bytes)
        let contents: [UInt8] = Array(try record.sized())
        guard try record.fixed() == CRC32C.checksum(contents) else { throw .malformed }
        var body: ByteReader = ByteReader(contents)
        let namespace: String = String(decoding: try body.sized(), as: UTF8.self)
        let history: HistoryID = try body.counter()
        return BackupSource(
            namespace: namespace, history: history == .zero ? nil : history, committed: try body.counter(),
            completeUntil: WallTime(milliseconds: try body.signed()))
    }
}
