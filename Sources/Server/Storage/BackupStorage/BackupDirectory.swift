import Glibc
import Platform
import Primitives
import Synchronization
import WAL

/// A destination in the file system.
final class BackupDirectory: BackupDestination {
    private final class FileUpload: BackupUpload {
        private let disk: PosixDisk = PosixDisk()
        private let directory: String
        private let target: String
        private let file: DiskFile
        /// The file's current path, until it is complete.
        private var incomplete: String?
        private var offset: Int = 0

        init(_ name: String, in directory: String) throws {
            let target: String = "\(directory)/\(name)"
            var temporary: String = target + BackupDirectory.unfinished
            while !BackupDirectory.claim(temporary) { temporary += BackupDirectory.unfinished }
            do { file = try disk.create(temporary) } catch {
                BackupDirectory.release(temporary)
                throw error
            }
            self.directory = directory
            self.target = target
            incomplete = file.path
        }

        deinit {
            if let incomplete { try? disk.remove(incomplete) }
            disk.close(file)
            BackupDirectory.release(file.path)
        }

        func append(_ chunk: [UInt8]) throws {
            invariant(incomplete != nil, "the file is complete")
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
    /// The unfinished files that this process is writing or deleting. A replica's final backup can overlap
    /// its last scheduled one, even with the same name.
    private static let claimed: Mutex<Set<String>> = Mutex([])

    private static func claim(_ path: String) -> Bool { claimed.withLock { $0.insert(path).inserted } }
    private static func release(_ path: String) { claimed.withLock { _ = $0.remove(path) } }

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
            var target: String = name
            while target.hasSuffix(Self.unfinished) { target.removeLast(Self.unfinished.count) }
            guard isSelected(target), Self.claim("\(path)/\(name)") else { continue }
            try? remove(name)
            Self.release("\(path)/\(name)")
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
