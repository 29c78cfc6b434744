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
struct NamespaceRestore {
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
        (self.configuration, self.memberList) = (configuration, memberList)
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

    /// Throws unless the data directory is unused, so that ``discard()`` can't delete earlier data.
    func checkDirectory() throws(StartError) {
        guard (try? Files.list(parent))?.isEmpty ?? true, try owner(of: configuration, on: PosixDisk()) == nil
        else {
            throw .failure(
                "the data directory \(configuration.dataDirectory) contains data; use an empty one")
        }
    }

    func needs(_ name: String) -> Bool { pending[name] != nil }

    mutating func restore(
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
        do throws(SystemError) { try Files.createDirectory(parent) } catch {
            throw .failure("can't create \(parent): \(error)")
        }
        try backup.seed(settings, maxLevel: .newest, progress)
    }

    /// Throws if a namespace got no data. Restoring it as empty would hide the loss.
    func checkComplete() throws(StartError) {
        guard let first = names.first else { return }
        throw .usage(
            "the backup lists namespaces whose data it does not contain "
                + "(\(names.joined(separator: ", "))): for each, add --namespace \(first)=FILE or "
                + "--without-namespace \(Namespace.split(first).namespace)"
        )
    }

    /// Removes what a failed restore has written, so that it can be repeated.
    func discard() { try? Files.removeRecursively(parent) }
}
