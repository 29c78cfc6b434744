import WAL

/// A file that reserves a few MB of disk space. If other programs fill the disk, deleting it frees space for
/// the checkpoint that allows the log to be compacted.
struct DiskReserve {
    static let bytes = 4 << 20

    let directory: String
    private var isAllocated = false

    init(in directory: String) { self.directory = directory }

    private var path: String { directory + "/reserve" }

    /// Creates the reserve if it does not exist. Does nothing if there is not enough free space.
    mutating func allocate() {
        guard !isAllocated else { return }
        do throws(DiskError) {
            let file = try PosixDisk().create(path)
            defer { PosixDisk().close(file) }
            try PosixDisk().allocate(file, count: Self.bytes)
            isAllocated = true
        } catch {
            try? PosixDisk().remove(path)
        }
    }

    /// Deletes the reserve. Returns false if there was none.
    @discardableResult mutating func release() -> Bool {
        isAllocated = false
        do throws(DiskError) {
            try PosixDisk().remove(path)
            return true
        } catch {
            return false
        }
    }
}
