// Restores a whole cluster from the directory or bucket of its scheduled backups.
import BackupStorage
package import NodeSettings
import Platform
package import Primitives
import Store

/// What a restore from a location is going to read for one store.
package struct PlannedStore {
    package let name: String
    package let history: HistoryID
    /// The name of the full backup.
    package let backup: String
    package let incrementalFiles: Int
    package let bytes: Int
    package let completeUntil: WallTime
    /// Whether this node gets a replica.
    package let isHosted: Bool

    fileprivate init(_ name: String, _ selection: StoreSelection, isHosted: Bool) {
        let files: [StoredFile] = selection.files
        self.name = name
        self.isHosted = isHosted
        history = selection.history.id
        backup = files.first?.name.text ?? ""
        incrementalFiles = max(0, files.count - 1)
        bytes = files.reduce(0) { $0 + $1.bytes }
        completeUntil = selection.completeUntil
    }
}

/// Creates the data directory of a member of a new cluster from a location. It writes nothing before it has
/// found the files of every namespace, and has passed them to `onPlan`.
package func restoreLocation(
    _ repository: BackupRepository, into configuration: NodeConfiguration, _ options: RestoreOptions,
    onPlan: ([PlannedStore]) -> Void, progress: @escaping BackupProgressHandler
) throws(StartError) -> BackupSummary {
    try asStartError {
        let memberList: MemberList = try MemberList(configuration)
        try NamespaceRestore.checkUnused(configuration)
        repository.choice.required = options.histories
        let restore: LocationRestore = LocationRestore(index: try repository.index(), options: options)
        let (history, notes) = try restore.rootHistory(for: memberList, node: configuration.name)
        let rootFiles: StoreSelection = try restore.select(history)
        var root: LoadedBackup = try load(rootFiles, named: Namespace.defaultName, progress)
        let jobs: [RestoreJob] = root.keyspace.restoreJobs
        let namespaces: NamespaceRestore = try NamespaceRestore(
            &root, options.namespaces, configuration, memberList)
        let entries: [Namespace] = root.keyspace.namespaces().filter {
            namespaces.needs($0.name) && options.namespaces.files[$0.name] == nil
        }
        let stores: [(name: String, files: StoreSelection)] = try entries.map {
            ($0.name, try restore.select($0, of: root.header.cluster, under: history, jobs: jobs))
        }
        let plan: [PlannedStore] =
            [PlannedStore(Namespace.defaultName, rootFiles, isHosted: true)]
            + stores.map { PlannedStore($0.name, $0.files, isHosted: namespaces.isHosted($0.name)) }
        if let unused = options.histories.first(where: { id in !plan.contains { $0.history == id } }) {
            throw StartError.usage(
                "--history \(unused) is no history of this cluster: see parley backup list")
        }
        onPlan(plan)
        var summary: BackupSummary = root.summary
        summary.warnings += notes
        try namespaces.write(root: &root, progress) {
            let point: RestorePoint = RestorePoint(
                time: restore.time, assumesIdle: options.assumesIdle, identities: repository.identities)
            try namespaces.restoreFiles(options, to: point, repository.identities, into: &summary, progress)
            for (name, files) in stores {
                guard namespaces.isHosted(name) else {
                    namespaces.skip(name)
                    continue
                }
                let part: LoadedBackup = try load(files, named: name, progress)
                summary.add(part.summary, named: name)
                try namespaces.restore(name, from: part) { progress("\(name): \($0)", $1, $2) }
            }
        }
        return summary
    }
}

private func load(_ files: StoreSelection, named name: String, _ progress: @escaping BackupProgressHandler)
    throws(BackupReadError) -> LoadedBackup
{
    let total: Int = files.bytes
    progress("\(name): read", 0, total)
    do throws(BackupReadError) {
        return try files.load(progress: { bytes in
            progress("\(name): read", bytes, total)
            return true
        })
    } catch { throw error.about(name) }
}

/// Chooses the files of each store.
private struct LocationRestore {
    /// For this long after a restored cluster's first backup, one of its nodes may still be restoring.
    private static let lateNodeMilliseconds: Int64 = 3_600_000

    let index: BackupIndex
    let options: RestoreOptions

    var time: RestoreTime { options.time ?? .latest }

    /// Returns the history of `default`, and warnings about the choice.
    func rootHistory(for memberList: MemberList, node: String) throws(BackupReadError) -> (
        BackupHistory, [String]
    ) {
        // The other nodes may be running already, and writing the new history to the same location.
        let now: Int64 = Clock.wallTime().milliseconds
        let own: [HistoryID] = index.roots.dropFirst().filter { history in
            memberList.members.count > 1 && history.cluster == memberList.cluster
                && now - history.start.milliseconds < Self.lateNodeMilliseconds
                && !history.files.contains { $0.name.node == node } && !options.histories.contains(history.id)
        }.map(\.id)
        let root: BackupHistory = try index.root(at: time) { !own.contains($0.id) }
        return (
            root, own.map { "the history \($0) was ignored: the new cluster's other nodes have written it" }
        )
    }

    func select(_ history: BackupHistory) throws(BackupReadError) -> StoreSelection {
        try StoreSelection(history, at: time, assumesIdle: options.assumesIdle, in: index.files)
    }

    func select(_ namespace: Namespace, of cluster: ClusterID, under root: BackupHistory, jobs: [RestoreJob])
        throws(BackupReadError) -> StoreSelection
    {
        do throws(BackupReadError) {
            let group: ClusterID = Namespace.clusterID(of: namespace.group, in: cluster)
            return try select(try index.history(of: namespace.name, cluster: group, under: root, at: time))
        } catch {
            guard error.affectsOneFile, error.kind != .encrypted else { throw error.about(namespace.name) }
            let job: RestoreJob? = jobs.first { $0.shards.map(\.entry.group).contains(namespace.group) }
            if let job, error.kind == .notFound {
                throw BackupReadError(
                    error.kind,
                    "namespace \(namespace.name) was being restored, and its new replicas have no backup: "
                        + "add --without-namespace \(namespace.baseName), start the cluster, and run "
                        + command(repeating: job))
            }
            throw BackupReadError(
                error.kind,
                "namespace \(namespace.name), created at \(namespace.createdAt.rfc3339): \(error). To "
                    + "restore only the others, add --without-namespace \(namespace.baseName)")
        }
    }

    private func command(repeating job: RestoreJob) -> String {
        let source: String = Namespace.split(job.shards.first?.sourceName ?? job.name).namespace
        var command: String = "parley ns restore \(source) --from \(index.files.location)"
        if let time = job.time { command += " --at \(time.rfc3339)" }
        if source != job.name { command += " --as \(job.name)" }
        return command
    }
}
