// The destination of scheduled backups: a directory or an S3 bucket.
import Glibc
import Platform
import Store
import Synchronization
import WAL

/// A flat set of files that are written atomically. Subdirectories are ignored.
protocol BackupDestination: AnyObject {
    /// Returns the names of the files.
    func list() throws -> [String]
    /// Writes the chunks that `next` returns until it returns nil. After an error nothing of the file is
    /// left.
    func write(_ name: String, from next: () throws -> [UInt8]?) throws
    /// Deletes a file. A missing file is not an error.
    func remove(_ name: String) throws
    /// Deletes the leftovers of interrupted writes of the selected files, on a best-effort basis.
    func removeUnfinished(where isSelected: (String) -> Bool)
    /// Removes other users' access to backups that earlier releases left readable.
    func restrictPermissions()
    /// The free space in bytes; nil if there is no known limit.
    var freeBytes: Int? { get }
    /// The bytes that deleting a file would add to ``freeBytes``.
    func size(of name: String) -> Int
}

extension BackupDestination {
    /// Does nothing by default, because only a directory has file permissions.
    func restrictPermissions() {}

    private static var chunkBytes: Int { 512 << 10 }

    func write(_ name: String, bytes: [UInt8]) throws {
        var rest: ArraySlice<UInt8> = bytes[...]
        try write(name) {
            defer { rest = rest.dropFirst(Self.chunkBytes) }
            return rest.isEmpty ? nil : Array(rest.prefix(Self.chunkBytes))
        }
    }

    /// Verifies a snapshot while copying it, so that a damaged one never replaces a valid backup. `throttle`
    /// receives the size of each chunk.
    func write<D: Disk>(
        _ name: String, copying source: borrowing WAL.CheckpointReader<D>, throttle: (Int) -> Void = { _ in }
    ) throws {
        var inspector: CheckpointInspector = CheckpointInspector()
        try write(name) {
            let chunk: [UInt8] = try source.read(at: inspector.count, count: Self.chunkBytes)
            guard !chunk.isEmpty else {
                try inspector.finish()
                return nil
            }
            try inspector.receive(chunk)
            throttle(chunk.count)
            return chunk
        }
    }
}

final class BackupDirectory: BackupDestination {
    private static let unfinished = ".part"
    /// The paths that are being written. A final backup may choose the same name as a scheduled one.
    private static let writing: Mutex<Set<String>> = Mutex([])

    private let path: String
    private let disk = PosixDisk()

    /// Creates the directory if it is missing.
    init(_ path: String) throws(DiskError) {
        self.path = path
        guard access(path, F_OK) != 0 else { return }
        try disk.createDirectory(path)
        try disk.syncDirectory("\(path)/..")
    }

    func list() throws -> [String] { try disk.list(path) }

    func write(_ name: String, from next: () throws -> [UInt8]?) throws {
        let target: String = "\(path)/\(name)"
        guard Self.writing.withLock({ $0.insert(target).inserted }) else {
            throw BackupError("\(name) is already being written")
        }
        defer { Self.writing.withLock { _ = $0.remove(target) } }
        var current = target + Self.unfinished
        let file = try disk.create(current)
        defer { disk.close(file) }
        do {
            var offset = 0
            while let chunk = try next() {
                try disk.write(chunk, to: file, at: offset)
                try disk.startWriteback(file)
                offset += chunk.count
            }
            try disk.sync(file)
            try disk.rename(current, to: target)
            current = target
            try disk.syncDirectory(path)
        } catch {
            try? disk.remove(current)
            throw error
        }
    }

    func remove(_ name: String) throws {
        do throws(DiskError) {
            try disk.remove("\(path)/\(name)")
        } catch {
            guard error.code == DiskError.noEntry else { throw error }
        }
    }

    func removeUnfinished(where isSelected: (String) -> Bool) {
        for name in (try? list()) ?? [] where name.hasSuffix(Self.unfinished) {
            if isSelected(String(name.dropLast(Self.unfinished.count))) { try? remove(name) }
        }
    }

    func restrictPermissions() {
        for name in (try? list()) ?? [] where name.hasSuffix(".parley") || name.hasSuffix(".changes") {
            FilePermissions.closeToOthers("\(path)/\(name)")
        }
    }

    var freeBytes: Int? {
        // Some network file systems report a size of zero.
        guard let space = FileSystemSpace(of: path), space.total > 0 else { return nil }
        return space.free
    }

    func size(of name: String) -> Int {
        var status = stat()
        return stat("\(path)/\(name)", &status) == 0 ? Int(status.st_size) : 0
    }
}

/// An error in writing or reading a backup.
struct BackupError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
