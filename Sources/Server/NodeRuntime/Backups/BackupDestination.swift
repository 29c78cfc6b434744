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
    /// Begins to write a file.
    func create(_ name: String) throws -> any BackupUpload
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

/// A file that is being written. If it is released before ``finish()`` has succeeded, nothing of it is left.
protocol BackupUpload: AnyObject {
    func append(_ chunk: [UInt8]) throws
    /// Makes the file durable and visible.
    func finish() throws
}

private let chunkBytes: Int = 512 << 10

/// Verifies a snapshot while copying it, so that a damaged one never replaces a valid backup.
struct SnapshotUpload {
    private let upload: any BackupUpload
    private var inspector: CheckpointInspector = CheckpointInspector()

    init(_ name: String, in destination: any BackupDestination) throws {
        upload = try destination.create(name)
    }

    /// Copies the next chunk and returns its size, or completes the file and returns nil.
    mutating func advance<D: Disk>(from source: borrowing WAL.CheckpointReader<D>) throws -> Int? {
        let chunk: [UInt8] = try source.read(at: inspector.count, count: chunkBytes)
        guard !chunk.isEmpty else {
            try inspector.finish()
            try upload.finish()
            return nil
        }
        try inspector.receive(chunk)
        try upload.append(chunk)
        return chunk.count
    }
}

extension BackupDestination {
    /// Does nothing by default, because only a directory has file permissions.
    func restrictPermissions() {}

    /// Writes the chunks that `next` returns until it returns nil.
    func write(_ name: String, from next: () throws -> [UInt8]?) throws {
        let upload: any BackupUpload = try create(name)
        while let chunk = try next() { try upload.append(chunk) }
        try upload.finish()
    }

    func write(_ name: String, bytes: [UInt8]) throws {
        var rest: ArraySlice<UInt8> = bytes[...]
        try write(name) {
            defer { rest = rest.dropFirst(chunkBytes) }
            return rest.isEmpty ? nil : Array(rest.prefix(chunkBytes))
        }
    }

    func write<D: Disk>(_ name: String, copying source: borrowing WAL.CheckpointReader<D>) throws {
        var upload: SnapshotUpload = try SnapshotUpload(name, in: self)
        while try upload.advance(from: source) != nil {}
    }
}

final class BackupDirectory: BackupDestination {
    private final class FileUpload: BackupUpload {
        /// The paths that are being written. A final backup may choose the same name as a scheduled one.
        private static let writing: Mutex<Set<String>> = Mutex([])

        private let disk: PosixDisk = PosixDisk()
        private let directory: String
        private let target: String
        private let file: DiskFile
        /// The file's current path, until it is complete.
        private var incomplete: String?
        private var offset: Int = 0

        init(_ name: String, in directory: String) throws {
            let target: String = "\(directory)/\(name)"
            guard Self.writing.withLock({ $0.insert(target).inserted }) else {
                throw BackupError("\(name) is already being written")
            }
            do { file = try disk.create(target + BackupDirectory.unfinished) } catch {
                Self.writing.withLock { _ = $0.remove(target) }
                throw error
            }
            self.directory = directory
            self.target = target
            incomplete = file.path
        }

        deinit {
            if let incomplete { try? disk.remove(incomplete) }
            disk.close(file)
            Self.writing.withLock { _ = $0.remove(target) }
        }

        func append(_ chunk: [UInt8]) throws {
            assert(incomplete != nil, "the file is complete")
            try disk.write(chunk, to: file, at: offset)
            try disk.startWriteback(file)
            offset += chunk.count
        }

        func finish() throws {
            try disk.sync(file)
            try disk.rename(file.path, to: target)
            incomplete = target
            try disk.syncDirectory(directory)
            incomplete = nil
        }
    }

    private static let unfinished = ".part"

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

    func create(_ name: String) throws -> any BackupUpload { try FileUpload(name, in: path) }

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
