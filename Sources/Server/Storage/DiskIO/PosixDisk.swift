// File I/O on the real file system. Calls are retried after EINTR, and short reads and writes are continued.

import Glibc
import Platform
import Primitives
public import WAL

/// The operating system's ``Disk``. It is stateless, so any number may be created, on any thread.
public struct PosixDisk: Disk, Sendable {
    private static let descriptorRetryDelay: Instant.TimeAmount = .milliseconds(50)

    /// How long opening a file waits while the process has no free descriptor.
    private var descriptorTimeout: Instant.TimeAmount = .zero

    /// Creates a handle to the real file system.
    public init() {}

    /// The disk for the root replica's workers, whose failure would end the process.
    package static var waitingForDescriptors: PosixDisk {
        var disk: PosixDisk = PosixDisk()
        disk.descriptorTimeout = .seconds(60)
        return disk
    }

    /// Creates or empties a file (`open`) that other users cannot read.
    public func create(_ path: String) throws(DiskError) -> DiskFile {
        try opened(.create, path, O_RDWR | O_CREAT | O_TRUNC)
    }

    /// Opens a file (`open`).
    public func open(_ path: String) throws(DiskError) -> DiskFile {
        try opened(.open, path, O_RDWR)
    }

    /// Closes a file. Errors are ignored, because all important data was synced before.
    public func close(_ file: DiskFile) {
        _ = Glibc.close(file.number)
    }

    /// Returns the file's length (`fstat`).
    public func size(of file: DiskFile) throws(DiskError) -> Int {
        var status = stat()
        try check(.read, file.path) { fstat(file.number, &status) }
        return Int(status.st_size)
    }

    /// Reads (`pread`) until the buffer is full or the file ends.
    public func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int {
        var done = 0
        while done < buffer.count {
            let count = buffer.withUnsafeMutableBytes {
                pread(file.number, $0.baseAddress! + done, $0.count - done, offset + done)
            }
            if count == 0 { break }
            if count > 0 {
                done += count
            } else if errno != EINTR {
                throw DiskError(.read, file.path, code: errno)
            }
        }
        return done
    }

    /// Writes all bytes (`pwrite`).
    public func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) throws(DiskError) {
        var done = 0
        while done < bytes.count {
            let count = bytes.withUnsafeBytes {
                pwrite(file.number, $0.baseAddress! + done, $0.count - done, offset + done)
            }
            if count > 0 {
                done += count
            } else if count == 0 || errno != EINTR {
                throw DiskError(.write, file.path, code: count == 0 ? EIO : errno)
            }
        }
    }

    /// Reserves space (`posix_fallocate`, which writes to every block where the file system can't reserve).
    public func allocate(_ file: DiskFile, count: Int) throws(DiskError) {
        var code = EINTR
        while code == EINTR { code = posix_fallocate(file.number, 0, count) }
        guard code == 0 else { throw DiskError(.allocate, file.path, code: code) }
    }

    /// Makes the data and length durable (`fdatasync`). Never retried after an error: see ``Disk/sync(_:)``.
    public func sync(_ file: DiskFile) throws(DiskError) {
        guard fdatasync(file.number) == 0 else { throw DiskError(.sync, file.path, code: errno) }
    }

    /// Writes back dirty pages (`sync_file_range`). Unlike a sync, it does not persist the file's length.
    public func startWriteback(_ file: DiskFile) throws(DiskError) {
        do throws(SystemError) {
            try Files.startWriteback(file.number)
        } catch { throw DiskError(.sync, file.path, code: error.code) }
        // Caching all of a very large file would evict more useful pages.
        _ = posix_fadvise(file.number, 512 << 20, 0, POSIX_FADV_DONTNEED)
    }

    /// Syncs, and drops the clean pages (`posix_fadvise`), so that reads come from the device.
    public func syncAndDropCache(_ file: DiskFile) throws(DiskError) {
        try sync(file)
        _ = posix_fadvise(file.number, 0, 0, POSIX_FADV_DONTNEED)
        // Readahead would cache the file in large folios, which slow down every small write.
        _ = posix_fadvise(file.number, 0, 0, POSIX_FADV_RANDOM)
    }

    /// Makes a directory's entries durable (`fsync`).
    public func syncDirectory(_ path: String) throws(DiskError) {
        let directory = try opened(.sync, path, O_RDONLY | O_DIRECTORY)
        defer { close(directory) }
        guard fsync(directory.number) == 0 else { throw DiskError(.sync, path, code: errno) }
    }

    /// Renames a file (`rename`).
    public func rename(_ path: String, to newPath: String) throws(DiskError) {
        try check(.rename, path) { Glibc.rename(path, newPath) }
    }

    /// Removes a file (`unlink`). The space of a large one is freed in the background.
    public func remove(_ path: String) throws(DiskError) {
        var status = stat()
        let isDeferred = lstat(path, &status) == 0 && FileReclaimer.accepts(path, size: status.st_size)
        let file: DiskFile? = isDeferred ? try? open(path) : nil
        do { try check(.remove, path) { unlink(path) } } catch {
            if let file { close(file) }
            throw error
        }
        guard let file else { return }
        // A high number means that few descriptors are left.
        if file.number < getdtablesize() / 2 { try FileReclaimer.reclaim(file) } else { close(file) }
    }

    /// Shortens a file (`ftruncate`).
    public func truncate(_ file: DiskFile, to length: Int) throws(DiskError) {
        try check(.write, file.path) { ftruncate(file.number, length) }
    }

    /// Lists a directory's entries (`readdir`).
    public func list(_ directory: String) throws(DiskError) -> [String] {
        guard let stream = opendir(directory) else { throw DiskError(.read, directory, code: errno) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                guard errno == 0 else { throw DiskError(.read, directory, code: errno) }
                return names
            }
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != "." && name != ".." { names.append(name) }
        }
    }

    /// Creates a directory (`mkdir`) that other users cannot enter.
    public func createDirectory(_ path: String) throws(DiskError) {
        guard mkdir(path, FilePermissions.forDirectory(at: path)) != 0, errno != EEXIST else { return }
        throw DiskError(.create, path, code: errno)
    }

    /// Takes an exclusive lock without blocking (`flock`). The lock is released with the descriptor, even if
    /// the process is killed.
    public func lock(_ path: String) throws(DiskError) -> DiskFile {
        let file = try opened(.lock, path, O_RDWR | O_CREAT)
        do {
            try check(.lock, path) { flock(file.number, LOCK_EX | LOCK_NB) }
        } catch {
            close(file)
            throw error
        }
        return file
    }

    private func opened(
        _ operation: DiskError.Operation, _ path: String, _ flags: Int32
    ) throws(DiskError) -> DiskFile {
        let mode = flags & O_CREAT == 0 ? 0 : FilePermissions.forFile(at: path)
        var waited: Instant.TimeAmount = .zero
        while true {
            let number = Glibc.open(path, flags | O_CLOEXEC, mode)
            if number >= 0 { return DiskFile(number: number, path: path) }
            if errno == EINTR { continue }
            guard errno == EMFILE || errno == ENFILE, waited < descriptorTimeout else {
                throw DiskError(operation, path, code: errno)
            }
            CurrentThread.sleep(for: Self.descriptorRetryDelay)
            waited = waited + Self.descriptorRetryDelay
        }
    }

    private func check(
        _ operation: DiskError.Operation, _ path: String, _ call: () -> Int32
    ) throws(DiskError) {
        while call() != 0 {
            if errno != EINTR { throw DiskError(operation, path, code: errno) }
        }
    }
}
