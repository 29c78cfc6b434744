import NodeServices
import Platform
import Storage
import WAL

/// A measurement of the disk that has a replica's directory.
package struct DiskUsage: Sendable {
    /// The replica's own files, which matter only while space is low.
    struct Contents: Sendable {
        var checkpointBytes: Int = 0
        var unfinishedCheckpointBytes: Int = 0
        var hasSpareSegment: Bool = false
    }

    let space: FileSystemSpace
    /// The thresholds at the time of the measurement.
    let budget: DiskBudget
    var contents: Contents?
}

extension DiskUsage {
    /// Waits for the disk. Lists the contents if space is low for this replica, or if `isNodeLow`.
    init?(measuring directory: String, budget: DiskBudget, isNodeLow: Bool) {
        guard let space = FileSystemSpace(of: directory) else { return nil }
        self.init(space: space, budget: budget)
        guard isNodeLow || budget.level(free: space.free) > .ample else { return }
        let store: CheckpointStore<PosixDisk> = CheckpointStore(in: directory)
        let segments: [String] = (try? PosixDisk().list(directory + "/log")) ?? []
        contents = Contents(
            checkpointBytes: ((try? store.list()) ?? []).reduce(0) { $0 + $1.bytes },
            unfinishedCheckpointBytes: store.unfinishedBytes(from: .own),
            hasSpareSegment: segments.contains { $0.hasSuffix(".spare") || $0 == "spare.tmp" })
    }
}

extension CheckpointStore<PosixDisk> {
    init(in dataDirectory: String) { self.init(disk: PosixDisk(), directory: dataDirectory + "/checkpoints") }
}
