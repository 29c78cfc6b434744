import DiskIO
import NodeCore
import NodeSettings
import Platform
import Primitives
import Store

/// The operator's choices for the namespaces of a restored cluster. They must be the same on all nodes.
public struct NamespaceBackups: Sendable {
    /// Backup files by namespace. They take precedence over the parts of an archive.
    public var files: [String: String] = [:]
    /// The namespaces that are left out.
    public var omitted: [String] = []

    /// Creates the choices for restoring an archive as it is.
    public init() {}
}

/// Creates the directories of the namespace replicas that a node of a restored cluster hosts.
final class NamespaceRestore {
    /// While this file exists beside the replicas' directories, they belong to an unfinished restore.
    private static let lockName: String = "restoring"

    private var lock: Descriptor?
    private var isLocked: Bool = false
    private let configuration: NodeConfiguration
    private let memberList: MemberList
    /// The namespaces whose data is still needed, with their new replicas.
    private var pending: [String: Namespace] = [:]
    /// The namespace to which each cluster ID belonged in the backup's cluster.
    private var origins: [ClusterID: String]

    /// Places the namespaces of `root` on the new members. Every node computes the same placement.
    init(
        _ root: inout LoadedBackup, _ choices: NamespaceBackups, _ configuration: NodeConfiguration,
        _ memberList: MemberList
    ) throws(StartError) {
        guard memberList.members.count == 1 || root.header.cluster != memberList.cluster else {
            throw .usage(
                "the backup is from a cluster with the same name and members, so a node with old data "
                    + "would mistake the new cluster for the old one: choose another --cluster-name, here "
                    + "and for parley serve")
        }
        self.configuration = configuration
        self.memberList = memberList
        origins = [root.header.cluster: Namespace.defaultName]
        for namespace in root.keyspace.namespaces() {
            origins[Namespace.clusterID(of: namespace.group, in: root.header.cluster)] = namespace.name
        }
        for name in choices.files.keys.sorted() + choices.omitted {
            guard let first = root.keyspace.shards(of: name).first else {
                throw .usage("the backup has no namespace '\(name)'")
            }
            if choices.files[name] != nil, first.name != name {
                throw .usage(
                    "'\(name)' has shards: give each its own file, as in --namespace \(first.name)=FILE")
            }
            if choices.files[name] == nil, first.baseName != name {
                throw .usage("a single shard can't be left out, only all of '\(first.baseName)'")
            }
        }
        for name in choices.omitted {
            guard !choices.files.keys.contains(where: { Namespace.split($0).namespace == name }) else {
                throw .usage("the namespace '\(name)' is both restored and left out")
            }
            root.keyspace.removeNamespace(name)
        }
        let members = memberList.members.map { ClusterMember(id: $0.id, name: $0.name, url: $0.url) }
        if let name = root.keyspace.placeRestoredNamespaces(on: members) {
            throw .usage(
                "no node has room for the namespace '\(name)', because each hosts at most "
                    + "\(Store.Limits.replicasPerNode) replicas: restore to more nodes")
        }
        for namespace in root.keyspace.namespaces() where namespace.isReady {
            pending[namespace.name] = namespace
        }
    }

    var names: [String] { pending.keys.sorted() }
    private var parent: String { ReplicaDirectory.parent(in: configuration.dataDirectory) }

    /// Creates the data directory. `body` restores the namespaces. A restore that has failed or was killed
    /// can be repeated.
    func write(
        root: inout LoadedBackup, _ progress: BackupProgressHandler, _ body: () throws -> Void
    ) throws {
        if !pending.isEmpty || (try? Files.list(parent))?.isEmpty == false { try begin() }
        do {
            try body()
            try checkComplete()
            // The root replica comes last, so that a node never starts from half a restore.
            let settings: RestoreSettings = RestoreSettings(
                configuration, cluster: memberList.cluster, localID: memberList.localID,
                voters: memberList.members.map(\.id))
            try root.seed(settings, maxLevel: configuration.maxFormatLevel, progress)
        } catch {
            if isLocked { try? Files.removeRecursively(parent) }
            throw error
        }
        if isLocked { try? Files.remove("\(parent)/\(Self.lockName)") }
    }

    /// Throws unless the data directory is unused, or has only the replicas of an unfinished restore.
    static func checkUnused(_ configuration: NodeConfiguration) throws(StartError) {
        let directory: String = configuration.dataDirectory
        let replicas: [String] = (try? Files.list(ReplicaDirectory.parent(in: directory))) ?? []
        let isInitializing: Bool = (try? Files.list(directory))?.contains("identity.tmp") ?? false
        let hasLog: Bool = (try? Files.list("\(directory)/log"))?.contains { $0.hasSuffix(".log") } ?? false
        guard replicas.isEmpty || replicas.contains(lockName), !hasLog || isInitializing,
            try owner(of: configuration, on: PosixDisk()) == nil
        else { throw .failure("the data directory \(directory) contains data; use an empty one") }
    }

    /// Locks the replicas' directory, and deletes what an unfinished restore has left in it.
    private func begin() throws(StartError) {
        try Self.checkUnused(configuration)
        do throws(SystemError) {
            try Files.createDirectory(parent)
            let file: Descriptor = try Files.open("\(parent)/\(Self.lockName)", .createOrUpdate)
            if try file.lock() {
                try Files.syncDirectory(parent)
                for name in try Files.list(parent) where name != Self.lockName {
                    try Files.removeRecursively("\(parent)/\(name)")
                }
                lock = consume file
                isLocked = true
            }
        } catch { throw .failure("can't prepare \(parent): \(error)") }
        if !isLocked { throw .failure("another restore is writing to \(configuration.dataDirectory)") }
    }

    func needs(_ name: String) -> Bool { pending[name] != nil }

    func isHosted(_ name: String) -> Bool { pending[name]?.replica(on: memberList.localID) != nil }

    /// Accepts a namespace without its data, which only other nodes need.
    func skip(_ name: String) { pending[name] = nil }

    func restore(
        _ name: String, from backup: consuming LoadedBackup, _ progress: BackupProgressHandler
    ) throws(StartError) {
        guard let origin = origins[backup.header.cluster] else {
            throw .usage(
                "the backup given for the namespace '\(name)' is that of another cluster, or of an earlier "
                    + "or later namespace with that name")
        }
        guard origin == name else {
            throw .usage("the backup given for the namespace '\(name)' is that of '\(origin)'")
        }
        guard let namespace = pending.removeValue(forKey: name),
            let replica = namespace.replica(on: memberList.localID)
        else { return }
        let directory = ReplicaDirectory(
            group: namespace.group, replica: replica.id, in: configuration.dataDirectory)
        let settings = RestoreSettings(
            configuration.forReplica(of: name, in: directory),
            cluster: Namespace.clusterID(of: namespace.group, in: memberList.cluster), localID: replica.id,
            voters: namespace.founders)
        try backup.seed(settings, maxLevel: .newest, progress)
    }

    /// Throws if a namespace got no data. Restoring it as empty would hide the loss.
    private func checkComplete() throws(StartError) {
        guard let first = names.first else { return }
        throw .usage(
            "the backup lists namespaces whose data it does not contain "
                + "(\(names.joined(separator: ", "))): for each, add --namespace \(first)=FILE or "
                + "--without-namespace \(Namespace.split(first).namespace)"
        )
    }
}
