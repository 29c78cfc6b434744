import NodeSettings
import Platform
import Primitives
import Replication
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
    var budget: RestoreBudget
    /// Whether this process goes on to run the replicas.
    var keepsStates: Bool = false
    private let configuration: NodeConfiguration
    private let memberList: MemberList
    /// The namespaces whose data is still needed, with their new replicas.
    private var pending: [String: Namespace] = [:]
    /// The memory of the replicas that were written, and that of the largest deferred one.
    private var residentBytes: Int = 0
    private var deferredBytes: Int = 0
    /// The namespace to which each cluster ID belonged in the backup's cluster.
    private var origins: [ClusterID: String]

    /// Removes the namespaces that are left out from `root`.
    init(
        _ root: inout LoadedBackup, _ options: RestoreOptions, _ configuration: NodeConfiguration,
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
        let choices: NamespaceBackups = options.namespaces
        budget = RestoreBudget(
            root: root.keyspace, local: configuration.memory,
            sharedLimit: memberList.members.count == 1 ? configuration.memory.limit : options.memoryLimit)
        origins = [root.header.cluster: Namespace.defaultName]
        for namespace in root.keyspace.namespaces() {
            origins[Namespace.clusterID(of: namespace.shardID, in: root.header.cluster)] = namespace.name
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
    }

    /// Places the namespaces of `root` on the new members. Every node computes the same placement.
    mutating func place(_ root: inout LoadedBackup) throws(StartError) {
        let members: [ClusterMember] = memberList.members.map {
            ClusterMember(id: $0.id, name: $0.name, url: $0.url)
        }
        budget.placer(for: members).place(in: &root.keyspace)
        for namespace in root.keyspace.namespaces() where namespace.isReady {
            pending[namespace.name] = namespace
        }
        let deferred: String = Set(pending.values.filter(\.isDeferred).map(\.baseName)).sorted().joined(
            separator: ", ")
        guard !deferred.isEmpty else { return }
        root.summary.warnings.append(
            "the members have too little memory for \(deferred), which will serve once hosts have joined "
                + "(parley serve --join URL --as host)")
    }

    var names: [String] { pending.keys.sorted() }

    /// Writes the root replica, after all others.
    func finish(root: inout LoadedBackup, _ progress: BackupProgressHandler) throws(StartError) {
        try checkComplete()
        let settings: RestoreSettings = RestoreSettings(
            configuration, cluster: memberList.cluster, localID: memberList.localID,
            voters: memberList.members.map(\.id))
        root.keyspace.discardHistory()
        try budget.check(needing: root.keyspace.memoryUsage.total + residentBytes + deferredBytes)
        try root.seed(settings, keepingIn: keepsStates ? configuration.promotedStates : nil, progress)
    }

    func needs(_ name: String) -> Bool { pending[name] != nil }

    func isHosted(_ name: String) -> Bool { pending[name]?.replica(on: memberList.localID) != nil }

    /// Records that a namespace is done, and the memory that it needs on this node.
    mutating func complete(_ name: String, bytes: Int) {
        if pending.removeValue(forKey: name)?.isDeferred == true {
            deferredBytes = max(deferredBytes, bytes)
        } else {
            residentBytes += bytes
        }
    }

    /// Writes this node's replica of a namespace, if it has one, and returns the memory that it needs.
    func write(
        _ name: String, from backup: consuming LoadedBackup, _ progress: BackupProgressHandler
    ) throws(StartError) -> Int {
        guard let origin = origins[backup.header.cluster] else {
            throw .usage(
                "the backup given for the namespace '\(name)' is that of another cluster, or of an earlier "
                    + "or later namespace with that name")
        }
        guard origin == name else {
            throw .usage("the backup given for the namespace '\(name)' is that of '\(origin)'")
        }
        guard let namespace = pending[name],
            let replica = namespace.replica(on: memberList.localID)
        else { return 0 }
        let directory = ReplicaDirectory(
            group: namespace.group, replica: replica.id, in: configuration.dataDirectory)
        let settings = RestoreSettings(
            configuration.forReplica(of: name, in: directory),
            cluster: Namespace.clusterID(of: namespace.group, in: memberList.cluster), localID: replica.id,
            voters: namespace.founders)
        try asStartError {
            try Files.createDirectory(ReplicaDirectory.parent(in: configuration.dataDirectory))
        }
        let isKept: Bool = keepsStates && !namespace.isDeferred
        try backup.seed(settings, keepingIn: isKept ? configuration.promotedStates : nil, progress)
        return backup.keyspace.memoryUsage.total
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
