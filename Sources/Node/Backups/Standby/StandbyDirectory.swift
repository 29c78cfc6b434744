import NodeSettings
import Platform
import Replication
import Storage
import WAL

/// The data directory of a standby.
///
/// The file `standby` shows that the disk has been there since before the promotion. It stays until all
/// replicas have written their first checkpoints; a restart until then reads the missing states again.
struct StandbyDirectory: Sendable {
    private static let markerName: String = "standby"

    let path: String

    private var names: [String] { (try? Files.list(path)) ?? [] }
    var isMarked: Bool { names.contains(Self.markerName) }
    var isInitialized: Bool { names.contains("identity") }

    /// The directories of the replicas that have no checkpoint.
    var unwritten: [String] {
        ([path] + ReplicaDirectory.all(in: path).map(\.path)).filter { replica in
            let store: CheckpointStore<ReadOnlyDisk> = CheckpointStore(
                disk: ReadOnlyDisk(), directory: "\(replica)/checkpoints")
            return StandbyDirectory(path: replica).isInitialized && (try? store.list().isEmpty) ?? true
        }
    }

    func mark(for configuration: NodeConfiguration) throws {
        guard !isMarked else { return }
        try RestoreMarker.checkUnused(configuration)
        try Files.createDirectory(path)
        _ = try Files.open("\(path)/\(Self.markerName)", .createOrUpdate)
        try Files.syncDirectory(path)
    }

    func unmark() { try? Files.remove("\(path)/\(Self.markerName)") }
}
