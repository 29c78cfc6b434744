import Glibc
package import WAL

/// Reads real files without modifying them, even on read-only media. Writes, removals and renames report
/// success but do nothing.
package struct ReadOnlyDisk: Disk, Sendable {
    private let disk = PosixDisk()

    package init() {}

    package func create(_ path: String) throws(DiskError) -> DiskFile { try open("/dev/null") }

    package func open(_ path: String) throws(DiskError) -> DiskFile {
        while true {
            let number = Glibc.open(path, O_RDONLY | O_CLOEXEC)
            if number >= 0 { return DiskFile(number: number, path: path) }
            if errno != EINTR { throw DiskError(.open, path, code: errno) }
        }
    }

    /// Locks the directory so that no node writes to it during the read. A missing lock file means that no
    /// node is running there.
    package func lock(_ path: String) throws(DiskError) -> DiskFile {
        do throws(DiskError) {
            let file = try open(path)
            guard flock(file.number, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK else { return file }
            disk.close(file)
        } catch {
            guard error.code == DiskError.noEntry else { throw error }
            return try open("/dev/null")
        }
        throw DiskError(.lock, path, code: DiskError.wouldBlock)
    }

    package func close(_ file: DiskFile) { disk.close(file) }
    package func size(of file: DiskFile) throws(DiskError) -> Int { try disk.size(of: file) }
    package func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int {
        try disk.read(file, at: offset, into: &buffer)
    }
    package func list(_ directory: String) throws(DiskError) -> [String] { try disk.list(directory) }

    package func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) {}
    package func allocate(_ file: DiskFile, count: Int) {}
    package func truncate(_ file: DiskFile, to length: Int) {}
    package func sync(_ file: DiskFile) {}
    package func syncAndDropCache(_ file: DiskFile) {}
    package func syncDirectory(_ path: String) {}
    package func rename(_ path: String, to newPath: String) {}
    package func remove(_ path: String) {}
    package func createDirectory(_ path: String) {}
}
