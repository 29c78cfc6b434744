package import Primitives
import Storage
import Store

/// Records in a replica's directory which history of the cluster it belongs to. Group and cluster IDs repeat
/// when a cluster starts again under the same names.
package enum ReplicaOwner {
    /// The owner of a directory that has outlived its node's root replica without a record.
    package static let unknown: HistoryID = .zero

    package static func read(from directory: ReplicaDirectory) -> HistoryID? {
        file(in: directory).read { try $0.counter(HistoryID.self) }
    }

    /// A known owner's record is not synced, because the node writes it again if it is missing.
    package static func write(_ owner: HistoryID, to directory: ReplicaDirectory) throws {
        try file(in: directory).write(isDurable: owner == unknown) { $0.counter(owner) }
    }

    /// Call this before a data directory gets a new root replica.
    package static func disownAll(in dataDirectory: String) throws {
        for directory in ReplicaDirectory.all(in: dataDirectory) where read(from: directory) == nil {
            try write(unknown, to: directory)
        }
    }

    private static func file(in directory: ReplicaDirectory) -> RecordFile {
        RecordFile(directory: directory.path, name: "owner")
    }
}
