import Consensus
import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
package import Store
import WAL

/// The first replica of a restored group, which waits beside its future directory until the catalogue has it.
package struct ReplicaSeed: Sendable {
    private static let suffix: String = ".seed"
    private static let unfinishedSuffix: String = ".seed.part"

    private let directory: ReplicaDirectory

    package init(for directory: ReplicaDirectory) { self.directory = directory }

    var path: String { directory.path + Self.suffix }

    /// Returns the groups that have a seed. A seed has its name only once it is complete.
    package static func groups(in dataDirectory: String) -> Set<GroupID> {
        let names: [String] = (try? Files.list(ReplicaDirectory.parent(in: dataDirectory))) ?? []
        return Set(names.filter { $0.hasSuffix(suffix) }.compactMap(group(inName:)))
    }

    private static func group(inName name: String) -> GroupID? {
        UInt64(name.prefix { $0 != "-" }).map { GroupID($0) }
    }

    func write(
        _ keyspace: Keyspace, of name: String, node: NodeConfiguration, cluster: ClusterID,
        written: (Int) -> Void
    ) throws {
        let parent: String = ReplicaDirectory.parent(in: node.dataDirectory)
        let unfinished: String = directory.path + Self.unfinishedSuffix
        var settings: RestoreSettings = RestoreSettings(
            node.forReplica(of: name, in: directory),
            cluster: Namespace.clusterID(of: directory.group, in: cluster), localID: directory.replica,
            voters: [directory.replica])
        settings.dataDirectory = unfinished
        try Files.createDirectory(parent)
        try Files.syncDirectory(node.dataDirectory)
        try? Files.removeRecursively(unfinished)
        try seedDataDirectory(
            settings, with: keyspace,
            at: LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm),
            members: Configuration(voters: settings.voters), diskNumber: Entropy.seed(),
            salt: UInt32(truncatingIfNeeded: Entropy.seed()), on: PosixDisk(), written: written)
        try Files.rename(unfinished, to: path)
        try Files.syncDirectory(parent)
    }

    /// Makes the seed the replica's directory.
    package func install() throws {
        try Files.rename(path, to: directory.path)
        try Files.syncDirectory(directory.path + "/..")
    }

    /// Deletes the complete and unfinished seeds of the groups that `isNeeded` rejects.
    package static func removeAll(in dataDirectory: String, unless isNeeded: (GroupID) -> Bool) {
        let parent: String = ReplicaDirectory.parent(in: dataDirectory)
        for name in (try? Files.list(parent)) ?? []
        where name.hasSuffix(suffix) || name.hasSuffix(unfinishedSuffix) {
            guard let group = group(inName: name), !isNeeded(group) else { continue }
            try? Files.removeRecursively("\(parent)/\(name)")
        }
    }

    /// Reads the newest checkpoint in a data directory; nil if there is none, or it is damaged.
    package static func loadCheckpoint(in path: String) -> (keyspace: Keyspace, header: CheckpointHeader)? {
        let store: CheckpointStore<ReadOnlyDisk> = CheckpointStore(
            disk: ReadOnlyDisk(), directory: path + "/checkpoints")
        return (try? store.list().first).flatMap { try? store.load($0.position) }
    }
}
