import Storage
import Synchronization

/// A file that reserves disk space, so that deleting data leads out of a disk that other programs have
/// filled. One part lets the log reach the deletion, and the other fits the checkpoint that compacts the log.
package final class DiskReserve: Sendable {
    package static let partBytes: Int = 4 << 20
    package static let bytes: Int = 2 * partBytes

    private let path: String
    private let disk: PosixDisk = PosixDisk()
    private let isComplete: Atomic<Bool> = Atomic(false)

    init(in directory: String) { path = directory + "/reserve" }

    /// Unlike the methods, this does not wait for the disk.
    package var isAllocated: Bool { isComplete.load(ordering: .acquiring) }

    /// Creates or completes the reserve, as far as there is space.
    package func allocate() {
        guard !isAllocated, let file = (try? disk.open(path)) ?? (try? disk.create(path)) else { return }
        defer { disk.close(file) }
        // Set beforehand, so that a concurrent release has the last word.
        isComplete.store(true, ordering: .releasing)
        if (try? disk.allocate(file, count: Self.bytes)) == nil {
            isComplete.store(false, ordering: .releasing)
        }
    }

    /// Frees the first part, or both if the checkpoint is small enough to be completed in the second.
    /// Returns whether any space was freed.
    @discardableResult package func release(forCheckpointOf bytes: Int = .max) -> Bool {
        let kept: Int = bytes <= Self.partBytes ? 0 : Self.partBytes
        guard let file = try? disk.open(path) else { return false }
        defer { disk.close(file) }
        guard let size = try? disk.size(of: file), size > kept else { return false }
        defer { isComplete.store(false, ordering: .releasing) }
        return (try? disk.truncate(file, to: kept)) != nil
    }
}
