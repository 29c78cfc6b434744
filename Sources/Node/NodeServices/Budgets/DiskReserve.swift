import DiskIO

/// A file that reserves disk space, so that deleting data leads out of a disk that other programs have
/// filled. One part lets the log reach the deletion, and the other fits the checkpoint that compacts the log.
package struct DiskReserve {
    package static let partBytes: Int = 4 << 20
    package static let bytes: Int = 2 * partBytes

    private let path: String
    private let disk: PosixDisk = PosixDisk()
    private var isComplete: Bool = false

    init(in directory: String) { path = directory + "/reserve" }

    /// Creates or completes the reserve, as far as there is space.
    package mutating func allocate() {
        guard !isComplete, let file = (try? disk.open(path)) ?? (try? disk.create(path)) else { return }
        defer { disk.close(file) }
        isComplete = (try? disk.allocate(file, count: Self.bytes)) != nil
    }

    /// Frees the first part, or both if the checkpoint is small enough to be completed in the second.
    /// Returns whether any space was freed.
    @discardableResult package mutating func release(forCheckpointOf bytes: Int = .max) -> Bool {
        let kept: Int = bytes <= Self.partBytes ? 0 : Self.partBytes
        guard let file = try? disk.open(path) else { return false }
        defer { disk.close(file) }
        guard let size = try? disk.size(of: file), size > kept else { return false }
        isComplete = false
        return (try? disk.truncate(file, to: kept)) != nil
    }
}
