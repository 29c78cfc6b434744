import WAL

/// A file that reserves a few MB of disk space. If other programs fill the disk, deleting it frees space for
/// the checkpoint that allows the log to be compacted.
struct DiskReserve {
    static let bytes = 4 << 20

    let folder: String
    private(set) var isThere = false

    init(in folder: String) { self.folder = folder }

    private var path: String { folder + "/reserve" }

    /// Creates the reserve if it does not exist. Does nothing if there is not enough free space.
    mutating func take() {
        guard !isThere else { return }
        do throws(DiskError) {
            let file = try PosixDisk().create(path)
            defer { PosixDisk().close(file) }
            try PosixDisk().allocate(file, count: Self.bytes)
            isThere = true
        } catch {
            try? PosixDisk().remove(path)
        }
    }

    /// Deletes the reserve. Returns false if there was none.
    mutating func release() -> Bool {
        isThere = false
        do throws(DiskError) {
            try PosixDisk().remove(path)
            return true
        } catch {
            return false
        }
    }
}
