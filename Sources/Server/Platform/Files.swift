// The file operations that the log and checkpoints need: positioned reads and writes, syncs, and durable
// directory changes.

import CPlatform
import Glibc

/// File system operations on paths. Every call may block.
public enum Files {
    /// Starts writeback of a file's dirty pages and waits for earlier writeback (sync_file_range). This
    /// leaves little work for the next sync, and does not write the file's metadata.
    public static func startWriteback(_ number: CInt) throws(SystemError) {
        try systemCall("sync_file_range") { parley_push_file(number) }
    }

    /// Returns whether a file is known to have no name, and to be open nowhere else.
    public static func isLastReference(_ number: CInt) -> Bool { parley_is_last_reference(number) == 1 }

    /// How to open a file.
    public enum Mode: Sendable {
        /// An existing file, for reading.
        case read
        /// An existing file, for reading and writing.
        case update
        /// A file for reading and writing, which is created if it does not exist.
        case createOrUpdate
        /// A new file for reading and writing. Fails with `EEXIST` if it exists.
        case create

        fileprivate var flags: Int32 {
            switch self {
            case .read: O_RDONLY
            case .update: O_RDWR
            case .createOrUpdate: O_RDWR | O_CREAT
            case .create: O_RDWR | O_CREAT | O_EXCL
            }
        }
    }

    /// Opens a file. A new file gets mode 0600.
    public static func open(_ path: String, _ mode: Mode) throws(SystemError) -> Descriptor {
        Descriptor(owning: try systemCall("open") { Glibc.open(path, mode.flags | O_CLOEXEC, 0o600) })
    }

    /// Creates a directory and any missing parents with mode 0700.
    public static func createDirectory(_ path: String) throws(SystemError) {
        var partial = path.hasPrefix("/") ? "/" : ""
        for part in path.split(separator: "/") {
            partial += partial.isEmpty || partial == "/" ? String(part) : "/\(part)"
            do throws(SystemError) {
                try systemCall("mkdir") { mkdir(partial, 0o700) }
            } catch {
                guard error.code == EEXIST else { throw error }
            }
        }
    }

    /// Returns the sorted names in a directory, without `.` and `..`.
    public static func list(_ directory: String) throws(SystemError) -> [String] {
        guard let stream = opendir(directory) else { throw SystemError(code: errno, call: "opendir") }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            let name = withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != "." && name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw SystemError(code: errno, call: "readdir") }
        return names.sorted()
    }

    /// Renames a file, replacing any existing target. The change is durable once the directory is synced.
    public static func rename(_ old: String, to new: String) throws(SystemError) {
        try systemCall("rename") { Glibc.rename(old, new) }
    }

    /// Removes a file. The change is durable once the directory is synced.
    public static func remove(_ path: String) throws(SystemError) {
        try systemCall("unlink") { unlink(path) }
    }

    /// Removes a directory and everything in it. Symbolic links are removed, not followed.
    /// `willRemove` is called for each path, and may remove it itself.
    public static func removeRecursively(_ path: String, willRemove: (String) -> Void = { _ in })
        throws(SystemError)
    {
        willRemove(path)
        guard unlink(path) != 0, errno != ENOENT else { return }
        guard errno == EISDIR else { throw SystemError(code: errno, call: "unlink") }
        for name in try list(path) { try removeRecursively("\(path)/\(name)", willRemove: willRemove) }
        try systemCall("rmdir") { rmdir(path) }
    }

    /// Makes the creations, renames and removals in a directory durable.
    public static func syncDirectory(_ path: String) throws(SystemError) {
        let directory = Descriptor(
            owning: try systemCall("open") { Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) })
        let number = directory.number
        try systemCall("fsync") { fsync(number) }
    }
}

extension Descriptor {
    /// The file's size in bytes.
    public func size() throws(SystemError) -> Int64 {
        var status = stat()
        let number = number
        try systemCall("fstat") { fstat(number, &status) }
        return Int64(status.st_size)
    }

    /// Reads until the buffer is full or the file ends, and returns the number of bytes read.
    public func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(SystemError) -> Int
    {
        var done = 0
        let number = number
        while done < buffer.count {
            let position = off_t(offset) + off_t(done)
            let count = try systemCall("pread") {
                pread(number, buffer.baseAddress.map { $0 + done }, buffer.count - done, position)
            }
            if count == 0 { break }
            done += count
        }
        return done
    }

    /// Reads `count` bytes, or fewer at the end of the file.
    public func read(at offset: Int64, count: Int) throws(SystemError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var failure: SystemError?
        let got = bytes.withUnsafeMutableBytes { buffer in
            do throws(SystemError) {
                return try read(at: offset, into: buffer)
            } catch {
                failure = error
                return 0
            }
        }
        if let failure { throw failure }
        bytes.removeLast(count - got)
        return bytes
    }

    /// Writes all of the buffer.
    public func write(_ buffer: UnsafeRawBufferPointer, at offset: Int64) throws(SystemError) {
        var done = 0
        let number = number
        while done < buffer.count {
            let position = off_t(offset) + off_t(done)
            done += try systemCall("pwrite") {
                pwrite(number, buffer.baseAddress.map { $0 + done }, buffer.count - done, position)
            }
        }
    }

    /// Writes all of the bytes.
    public func write(_ bytes: [UInt8], at offset: Int64) throws(SystemError) {
        var failure: SystemError?
        bytes.withUnsafeBytes { buffer in
            do throws(SystemError) { try write(buffer, at: offset) } catch { failure = error }
        }
        if let failure { throw failure }
    }

    /// Makes the contents durable (fdatasync). Do not retry after a failure, because the contents are then
    /// unknown.
    public func syncData() throws(SystemError) {
        let number = number
        try systemCall("fdatasync") { fdatasync(number) }
    }

    /// Makes the contents and metadata durable (fsync). Do not retry after a failure.
    public func sync() throws(SystemError) {
        let number = number
        try systemCall("fsync") { fsync(number) }
    }

    /// Truncates or extends the file to a size in bytes.
    public func resize(to size: Int64) throws(SystemError) {
        let number = number
        try systemCall("ftruncate") { ftruncate(number, off_t(size)) }
    }

    /// Preallocates disk space (fallocate).
    public func allocate(from offset: Int64, count: Int64) throws(SystemError) {
        let number = number
        try systemCall("fallocate") { parley_allocate(number, offset, count) }
    }

    /// Takes an exclusive lock that is held until the file is closed. Returns false if another process holds
    /// it.
    public func lock() throws(SystemError) -> Bool {
        let number = number
        do throws(SystemError) {
            try systemCall("flock") { flock(number, LOCK_EX | LOCK_NB) }
            return true
        } catch {
            guard error.code == EWOULDBLOCK else { throw error }
            return false
        }
    }
}
