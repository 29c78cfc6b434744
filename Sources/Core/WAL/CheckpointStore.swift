// Checkpoint files are written under a temporary name, synced and renamed, so that a file with a checkpoint's
// name is always complete. The `Store` module defines their contents and checksums.

public import Consensus
import Primitives

/// A complete checkpoint on disk.
public struct Checkpoint: Sendable, Hashable {
    /// The last entry that the checkpoint covers.
    public let position: LogPosition
    /// The file's length.
    public let bytes: Int

    /// Creates a checkpoint description.
    public init(position: LogPosition, bytes: Int) {
        self.position = position
        self.bytes = bytes
    }
}

/// The checkpoints of one Raft group, in their own directory.
public struct CheckpointStore<D: Disk> {
    /// The path of the directory.
    public let directory: String
    /// The number of checkpoints retained.
    public let retainedCount: Int

    let disk: D

    /// Creates a store for `directory`, which must exist.
    public init(disk: D, directory: String, keeping retainedCount: Int = 2) {
        precondition(retainedCount >= 1)
        self.disk = disk
        self.directory = directory
        self.retainedCount = retainedCount
    }

    /// Removes temporary files left by a crash. Also syncs the directory, because a killed process may have
    /// renamed a checkpoint without syncing, and a power failure could still undo that rename. Call it only
    /// when nothing is being written.
    public func removeLeftovers() throws(DiskError) {
        for name in try disk.list(directory).sorted() where name.hasSuffix(".tmp") {
            try disk.remove(directory + "/" + name)
        }
        try disk.syncDirectory(directory)
    }

    /// Removes all checkpoints. Use it only on an uninitialised data directory, which has no identity file
    /// yet.
    public func removeAll() throws(DiskError) {
        for checkpoint in try list() { try remove(checkpoint.position) }
    }

    /// Returns the checkpoints, newest first.
    public func list() throws(DiskError) -> [Checkpoint] {
        let positions = try disk.list(directory).compactMap { checkpointPosition(inName: $0) }
        var found: [Checkpoint] = []
        for position in positions.sorted(by: { ($0.index, $0.term) > ($1.index, $1.term) }) {
            let file = try disk.open(path(position))
            defer { disk.close(file) }
            found.append(Checkpoint(position: position, bytes: try disk.size(of: file)))
        }
        return found
    }

    /// Starts a checkpoint of everything up to `position`, created locally or fetched from a peer. There is
    /// one writer per origin at a time: a new one replaces an unfinished one.
    public func write(_ position: LogPosition, from origin: CheckpointOrigin) throws(DiskError)
        -> CheckpointWriter<D>
    {
        CheckpointWriter(
            disk: disk, directory: directory, position: position, target: path(position),
            file: try disk.create(temporaryPath(origin)))
    }

    /// Returns how much of a checkpoint in progress has been written; zero if that is unknown.
    public func unfinishedBytes(from origin: CheckpointOrigin) -> Int {
        guard let file = try? disk.open(temporaryPath(origin)) else { return 0 }
        defer { disk.close(file) }
        return (try? disk.size(of: file)) ?? 0
    }

    private func temporaryPath(_ origin: CheckpointOrigin) -> String { "\(directory)/\(origin.rawValue).tmp" }

    /// Opens a checkpoint. It can be read to the end even if it is removed meanwhile.
    public func read(_ position: LogPosition) throws(DiskError) -> CheckpointReader<D> {
        let file = try disk.open(path(position))
        do {
            let size = try disk.size(of: file)
            return CheckpointReader(
                disk: disk, checkpoint: Checkpoint(position: position, bytes: size), file: file)
        } catch {
            disk.close(file)
            throw error
        }
    }

    /// Removes all but the newest checkpoints. Compact the log only up to the oldest retained one, in case a
    /// newer one is corrupt.
    public func prune() throws(DiskError) {
        let surplus = try list().dropFirst(retainedCount)
        for checkpoint in surplus { try disk.remove(path(checkpoint.position)) }
        if !surplus.isEmpty { try disk.syncDirectory(directory) }
    }

    /// Removes a corrupt checkpoint.
    public func remove(_ position: LogPosition) throws(DiskError) {
        try disk.remove(path(position))
        try disk.syncDirectory(directory)
    }

    private func path(_ position: LogPosition) -> String {
        let index = hexadecimal(position.index.rawValue, digits: 16)
        return "\(directory)/\(index)-\(hexadecimal(position.term.rawValue, digits: 16)).checkpoint"
    }
}

extension CheckpointStore: Sendable where D: Sendable {}

/// The source of a checkpoint. Each source has its own temporary file.
public enum CheckpointOrigin: String, Sendable {
    /// This node's own state.
    case own
    /// Another node.
    case fetched
}

/// Writes a checkpoint, which exists only after ``finish()``.
public struct CheckpointWriter<D: Disk>: ~Copyable {
    /// The number of bytes after which writeback to disk is started. Frequent writebacks keep the final sync
    /// short, and keep the log's syncs from queueing behind a large flush.
    public static var syncBytes: Int { 512 << 10 }

    /// The last entry that the checkpoint covers.
    public let position: LogPosition
    /// The number of bytes appended.
    public private(set) var bytes = 0

    private let disk: D
    private let directory: String
    private let target: String
    /// Nil once the file is closed.
    private var owned: OwnedFile<D>?
    private var unsynced = 0
    private var failure: DiskError?

    init(disk: D, directory: String, position: LogPosition, target: String, file: DiskFile) {
        self.disk = disk
        self.directory = directory
        self.position = position
        self.target = target
        owned = OwnedFile(file, on: disk)
    }

    /// Appends a chunk. After an error, every call throws that error again.
    public mutating func append(_ chunk: [UInt8]) throws(DiskError) {
        try attempt(chunk)
    }

    /// Syncs the file and renames it into place. After any error other than a full disk, it is unknown
    /// whether the checkpoint exists, and the process should exit. A failed writer can only be abandoned.
    public mutating func finish() throws(DiskError) -> Checkpoint {
        try attempt(nil)
        return Checkpoint(position: position, bytes: bytes)
    }

    /// Appends `chunk`, or finishes the checkpoint if `chunk` is nil.
    private mutating func attempt(_ chunk: [UInt8]?) throws(DiskError) {
        guard let file = owned?.file else {
            preconditionFailure("the checkpoint writer was used after it was closed")
        }
        if let failure { throw failure }
        do {
            if let chunk {
                try disk.write(chunk, to: file, at: bytes)
                bytes += chunk.count
                unsynced += chunk.count
            }
            guard chunk == nil else {
                guard unsynced >= Self.syncBytes else { return }
                unsynced = 0
                return try disk.startWriteback(file)
            }
            try disk.sync(file)
            try disk.rename(file.path, to: target)
            if isPlanted(.renamesCheckpointUnsynced) {
                owned = nil
                return
            }
            try disk.syncDirectory(directory)
            owned = nil
        } catch {
            failure = error
            throw error
        }
    }

    /// Discards the checkpoint and frees its space.
    public mutating func abandon() throws(DiskError) {
        guard let file = owned?.file else { return }
        owned = nil
        try disk.remove(file.path)
    }
}

/// An open checkpoint.
public struct CheckpointReader<D: Disk>: ~Copyable {
    /// The checkpoint being read.
    public let checkpoint: Checkpoint

    private let owned: OwnedFile<D>

    init(disk: D, checkpoint: Checkpoint, file: DiskFile) {
        self.checkpoint = checkpoint
        owned = OwnedFile(file, on: disk)
    }

    /// Up to `count` bytes from `offset` on; fewer only at the end, none beyond it.
    public func read(at offset: Int, count: Int) throws(DiskError) -> [UInt8] {
        guard offset >= 0, offset < checkpoint.bytes, count > 0 else { return [] }
        var buffer = [UInt8](repeating: 0, count: min(count, checkpoint.bytes - offset))
        let bytesRead = try owned.disk.read(owned.file, at: offset, into: &buffer)
        if bytesRead < buffer.count { buffer.removeLast(buffer.count - bytesRead) }
        return buffer
    }
}

/// Returns the log position encoded in a checkpoint's file name, or nil if `name` is not such a name.
private func checkpointPosition(inName name: String) -> LogPosition? {
    guard name.utf8.count == 44, name.hasSuffix(".checkpoint") else { return nil }
    let parts = name.dropLast(11).split(separator: "-", omittingEmptySubsequences: false)
    guard parts.count == 2, parts.allSatisfy({ $0.utf8.count == 16 }),
        let index = UInt64(parts[0], radix: 16), let term = UInt64(parts[1], radix: 16)
    else { return nil }
    return LogPosition(index: LogIndex(index), term: Term(term))
}
