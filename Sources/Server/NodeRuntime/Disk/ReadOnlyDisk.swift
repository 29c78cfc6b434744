import Glibc
import WAL

/// Reads real files without modifying them, even on read-only media. Writes, removals and renames report
/// success but do nothing.
struct ReadOnlyDisk: Disk, Sendable {
    private let disk = PosixDisk()

    func create(_ path: String) throws(DiskError) -> DiskFile { try open("/dev/null") }

    func open(_ path: String) throws(DiskError) -> DiskFile {
        while true {
            let number = Glibc.open(path, O_RDONLY | O_CLOEXEC)
            if number >= 0 { return DiskFile(number: number, path: path) }
            if errno != EINTR { throw DiskError(.open, path, code: errno) }
        }
    }

    /// Locks the directory so that no node writes to it during the read. A missing lock file means that no
    /// node is running there.
    func lock(_ path: String) throws(DiskError) -> DiskFile {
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

    func close(_ file: DiskFile) { disk.close(file) }
    func size(of file: DiskFile) throws(DiskError) -> Int { try disk.size(of: file) }
    func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int {
        try disk.read(file, at: offset, into: &buffer)
    }
    func list(_ directory: String) throws(DiskError) -> [String] { try disk.list(directory) }

    func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) {}
    func allocate(_ file: DiskFile, count: Int) {}
    func truncate(_ file: DiskFile, to length: Int) {}
    func sync(_ file: DiskFile) {}
    func syncAndDropCache(_ file: DiskFile) {}
    func syncDirectory(_ path: String) {}
    func rename(_ path: String, to newPath: String) {}
    func remove(_ path: String) {}
    func createDirectory(_ path: String) {}
}
