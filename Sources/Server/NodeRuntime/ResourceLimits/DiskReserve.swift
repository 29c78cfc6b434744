import WAL

/// A file that holds a few MB of the disk, for a time when others have filled it: given up, it leaves room
/// for the checkpoint after which the log can get shorter.
struct DiskReserve {
    static let bytes = 4 << 20

    let folder: String
    private(set) var isThere = false

    init(in folder: String) { self.folder = folder }

    private var path: String { folder + "/reserve" }

    /// Takes the room, if it is not there yet. Without enough of it there is no reserve.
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

    /// Gives the room up; false if there was none.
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
