// The file system interface used by the log, the checkpoints and the data directory, so that tests and the
// simulator can inject lost writes, torn writes and errors.

/// An open file of a ``Disk``.
public struct DiskFile: Sendable, Equatable {
    /// The handle: a file descriptor on a real disk.
    public let number: Int32
    /// The name it was opened under, for error messages.
    public let path: String

    /// Creates a handle.
    public init(number: Int32, path: String) {
        self.number = number
        self.path = path
    }
}

/// Blocking access to files and directories. Written data survives a crash only after ``sync(_:)``. A
/// creation, rename or removal survives only after ``syncDirectory(_:)`` of its directory.
public protocol Disk {
    /// Creates or truncates a file and opens it for reading and writing.
    func create(_ path: String) throws(DiskError) -> DiskFile
    /// Opens an existing file for reading and writing.
    func open(_ path: String) throws(DiskError) -> DiskFile
    /// Closes a file without syncing it.
    func close(_ file: DiskFile)
    /// The file's length in bytes.
    func size(of file: DiskFile) throws(DiskError) -> Int
    /// Fills `buffer` from `offset` and returns the number of bytes read, which is short only at the end of
    /// the file.
    func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int
    /// Writes all of `bytes` at `offset`. If it throws, any part may have been written.
    func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) throws(DiskError)
    /// Makes the file `count` bytes long and reserves the space for it, as far as the file system can.
    func allocate(_ file: DiskFile, count: Int) throws(DiskError)
    /// Shortens the file to `length` bytes, a multiple of 512.
    func truncate(_ file: DiskFile, to length: Int) throws(DiskError)
    /// Makes the file's data and length durable. After a failure its state is unknown, and a retry would
    /// falsely succeed (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
    func sync(_ file: DiskFile) throws(DiskError)
    /// Starts writing back the file's dirty pages and waits for the previous writeback, so that ``sync(_:)``
    /// has little left and other syncs don't queue behind it.
    func startWriteback(_ file: DiskFile) throws(DiskError)
    /// Syncs the file and drops its cached pages, so that later reads return what is really on disk.
    func syncAndDropCache(_ file: DiskFile) throws(DiskError)
    /// Makes creations, renames and removals in a directory durable.
    func syncDirectory(_ path: String) throws(DiskError)
    /// Renames a file within its directory, atomically replacing any file with the new name.
    func rename(_ path: String, to newPath: String) throws(DiskError)
    /// Removes a file.
    func remove(_ path: String) throws(DiskError)
    /// Returns the names in a directory, in no particular order, without `.` and `..`.
    func list(_ directory: String) throws(DiskError) -> [String]
    /// Creates a directory unless it exists.
    func createDirectory(_ path: String) throws(DiskError)
    /// Opens or creates a file and locks it exclusively until it is closed. Throws code
    /// ``DiskError/wouldBlock`` if another process holds the lock.
    func lock(_ path: String) throws(DiskError) -> DiskFile
}

extension Disk {
    /// The default implementation syncs the file.
    public func startWriteback(_ file: DiskFile) throws(DiskError) { try sync(file) }
}

/// A call to a ``Disk`` that failed.
public struct DiskError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The kinds of disk operations.
    public enum Operation: String, Sendable {
        /// Creating a file or directory.
        case create
        /// Opening a file.
        case open
        /// Reading, listing or getting the size.
        case read
        /// Writing.
        case write
        /// Reserving space.
        case allocate
        /// Making a file or directory durable.
        case sync
        /// Renaming.
        case rename
        /// Removing.
        case remove
        /// Locking.
        case lock
    }

    /// The operation that failed.
    public let operation: Operation
    /// The path of the file.
    public let path: String
    /// The system's error number (Linux).
    public let code: Int32

    /// Creates an error.
    public init(_ operation: Operation, _ path: String, code: Int32) {
        self.operation = operation
        self.path = path
        self.code = code
    }

    /// ENOENT
    public static let noEntry: Int32 = 2
    /// EIO
    public static let inputOutput: Int32 = 5
    /// EAGAIN, from a lock that another process holds
    public static let wouldBlock: Int32 = 11
    /// EACCES
    public static let notPermitted: Int32 = 13
    /// ENOSPC
    public static let noSpaceLeft: Int32 = 28
    /// EDQUOT
    public static let quotaExceeded: Int32 = 122

    /// Whether the disk was full, so that the call may be retried. Never true for a failed sync.
    public var isNoSpace: Bool {
        operation != .sync && (code == Self.noSpaceLeft || code == Self.quotaExceeded)
    }

    /// The error as text, such as `write /data/log/0000000000000001.log: no space left (error 28)`.
    public var description: String {
        let names: [Int32: String] = [
            1: "not permitted", 2: "no such file", 5: "input/output error", 11: "locked by another process",
            13: "permission denied", 17: "already exists", 20: "not a directory", 23: "too many open files",
            24: "too many open files", 27: "file too large", 28: "no space left", 30: "read-only file system",
            122: "quota exceeded",
        ]
        return "\(operation.rawValue) \(path): \(names[code] ?? "failed") (error \(code))"
    }
}
