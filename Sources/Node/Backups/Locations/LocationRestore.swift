// Restores a whole cluster from the directory or bucket of its scheduled backups.
package import NodeSettings
import Platform
package import Primitives
import Security
import Storage
import Store
import Synchronization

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

/// Creates the data directory of a member of a new cluster from a location. It writes no data before it has
/// found the files of every namespace, and has passed them to `onPlan`.
package func restoreLocation(
    _ repository: BackupRepository, into configuration: NodeConfiguration, _ options: RestoreOptions,
    onPlan: ([PlannedStore]) -> Void, progress: @escaping BackupProgressHandler
) throws(StartError) -> BackupSummary {
    try asStartError {
        let memberList: MemberList = try MemberList(configuration)
        return try RestoreMarker.protect(configuration) {
            try LocationRestore(
                index: try repository.index(), options: options, identities: repository.identities
            )
            .run(into: configuration, memberList, onPlan: onPlan, progress: progress)
        }
    }
}

/// The bytes that have been read of each store.
private final class LoadProgress: Sendable {
    let bytes: Mutex<[String: Int]> = Mutex([:])
}

private func load(_ files: StoreSelection, named name: String, _ progress: @escaping (Int) -> Void)
    throws(BackupReadError) -> LoadedBackup
{
    do throws(BackupReadError) {
        return try files.load(progress: { bytes in
            progress(bytes)
            return true
        })
    } catch { throw error.about(name) }
}

/// Chooses and loads the files of each store.
private struct LocationRestore {
    private typealias SelectedStore = (entry: Namespace, files: StoreSelection)

    /// For this long after a restored cluster's first backup, one of its nodes may still be restoring.
    private static let lateNodeMilliseconds: Int64 = 3_600_000

    let index: BackupIndex
    let options: RestoreOptions
    let identities: [AgeIdentity]

    var time: RestoreTime { options.time ?? .latest }

    func run(
        into configuration: NodeConfiguration, _ memberList: MemberList, onPlan: ([PlannedStore]) -> Void,
        progress: @escaping BackupProgressHandler
    ) throws -> BackupSummary {
        let (history, notes) = try rootHistory(for: memberList, node: configuration.name)
        let rootFiles: StoreSelection = try select(history)
        var root: LoadedBackup = try load(rootFiles, named: Namespace.defaultName) {
            [total = rootFiles.bytes] in
            progress("\(Namespace.defaultName): read", $0, total)
        }
        try root.keepRevocations(recordedIn: index, of: history.id, for: memberList)
        let jobs: [RestoreJob] = root.keyspace.restoreJobs
        var namespaces: NamespaceRestore = try NamespaceRestore(&root, options, configuration, memberList)
        let entries: [Namespace] = root.keyspace.namespaces().filter {
            $0.isReady && options.namespaces.files[$0.name] == nil
        }
        let stores: [SelectedStore] = try entries.concurrentMap(limit: index.files.concurrency) {
            [cluster = root.header.cluster] in
            ($0, try select($0, of: cluster, under: history, jobs: jobs))
        }
        for store in stores {
            namespaces.budget.raiseSize(of: store.entry.shardID, to: store.files.stateBytes)
        }
        try namespaces.place(&root)
        let plan: [PlannedStore] =
            [PlannedStore(Namespace.defaultName, rootFiles, isHosted: true)]
            + stores.map {
                PlannedStore($0.entry.name, $0.files, isHosted: namespaces.isHosted($0.entry.name))
            }
        if let unused = index.choice.required.first(where: { id in !plan.contains { $0.history == id } }) {
            throw StartError.usage(
                "--history \(unused) is no history of this cluster: see parley backup list")
        }
        onPlan(plan)
        var summary: BackupSummary = root.restoreSummary
        summary.warnings += notes
        if let problem = index.subdirectoryProblem(of: history) { summary.warnings.append(problem) }
        let point: RestorePoint = RestorePoint(
            time: time, assumesIdle: options.assumesIdle, identities: identities)
        try namespaces.restoreFiles(options, to: point, identities, into: &summary, progress)
        try write(stores, to: &namespaces, &summary, progress)
        try namespaces.finish(root: &root, progress)
        return summary
    }

    private func write(
        _ stores: [SelectedStore], to namespaces: inout NamespaceRestore, _ summary: inout BackupSummary,
        _ progress: @escaping BackupProgressHandler
    ) throws(BackupReadError) {
        let hosted: [SelectedStore] = stores.filter { namespaces.isHosted($0.entry.name) }
        let total: Int = hosted.reduce(0) { $0 + $1.files.bytes }
        let read: LoadProgress = LoadProgress()
        let report: () -> Void = {
            progress("namespaces: read", read.bytes.withLock { $0.values.reduce(0, +) }, total)
        }
        let results: [(summary: BackupSummary, bytes: Int)] = try hosted.concurrentMap(
            limit: namespaces.budget.concurrency, onWait: report
        ) { [namespaces] entry, files in
            let part: LoadedBackup = try load(files, named: entry.name) { bytes in
                read.bytes.withLock { $0[entry.name] = bytes }
            }
            let summary: BackupSummary = part.restoreSummary
            return (summary, try namespaces.write(entry.name, from: part) { _, _, _ in })
        }
        for (store, result) in zip(hosted, results) {
            summary.add(result.summary, named: store.entry.name)
            namespaces.complete(store.entry.name, bytes: result.bytes)
        }
        for store in stores where namespaces.needs(store.entry.name) {
            namespaces.complete(store.entry.name, bytes: 0)
        }
    }

    /// Returns the history of `default`, and warnings about the choice.
    func rootHistory(for memberList: MemberList, node: String) throws(BackupReadError) -> (
        BackupHistory, [String]
    ) {
        // The other nodes may be running already, and writing the new history to the same location.
        let now: Int64 = Clock.wallTime().milliseconds
        let own: [HistoryID] = index.roots.dropFirst().filter { history in
            memberList.members.count > 1 && history.cluster == memberList.cluster
                && now - history.start.milliseconds < Self.lateNodeMilliseconds
                && !history.files.contains { $0.name.node == node }
                && !index.choice.required.contains(history.id)
        }.map(\.id)
        let root: BackupHistory = try index.root(at: time) { !own.contains($0.id) }
        var warnings: [String] = own.map {
            "the history \($0) was ignored: the new cluster's other nodes have written it"
        }
        let related: [HistoryID] = own + [root.id] + (root.lineage?.ancestors ?? [])
        let others: [String] = index.roots.filter { !related.contains($0.id) && $0.hasEnded(before: root) }
            .map { "\($0.id)" }
        if !others.isEmpty, !index.choice.required.contains(root.id) {
            warnings.append(
                "the history \(root.id) is not known to continue \(others.joined(separator: ", ")): "
                    + "if it lacks data, choose an earlier one with --history")
        }
        return (root, warnings)
    }

    func select(_ history: BackupHistory) throws(BackupReadError) -> StoreSelection {
        try StoreSelection(history, at: time, assumesIdle: options.assumesIdle, in: index.files)
    }

    func select(_ namespace: Namespace, of cluster: ClusterID, under root: BackupHistory, jobs: [RestoreJob])
        throws(BackupReadError) -> StoreSelection
    {
        do throws(BackupReadError) {
            let group: ClusterID = Namespace.clusterID(of: namespace.shardID, in: cluster)
            if namespace.isDeferred { return try selectSeed(of: namespace, group: group, under: root) }
            return try select(try index.history(of: namespace.name, cluster: group, under: root, at: time))
        } catch {
            guard error.affectsOneFile, error.kind != .encrypted else { throw error.about(namespace.name) }
            let job: RestoreJob? = jobs.first { $0.shards.map(\.entry.group).contains(namespace.shardID) }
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

    /// A namespace that waits for hosts has taken no write. Its backup is that of its seed, which has no
    /// history ID.
    private func selectSeed(of namespace: Namespace, group: ClusterID, under root: BackupHistory)
        throws(BackupReadError) -> StoreSelection
    {
        let all: [BackupHistory] = try index.histories(of: [namespace.name])
        let seed: BackupHistory? = all.last { history in
            history.cluster == group && !history.isIdentified
                && !index.roots.contains { $0.replaces(root) && $0.start <= history.start }
        }
        if let seed { return try StoreSelection(seed, at: .latest, in: index.files) }
        let history: BackupHistory = try index.history(among: all, cluster: group, under: root, at: time)
        return try StoreSelection(history, at: time, assumesIdle: true, in: index.files)
    }

    private func command(repeating job: RestoreJob) -> String {
        let source: String = Namespace.split(job.shards.first?.sourceName ?? job.name).namespace
        var command: String = "parley ns restore \(source) --from \(index.files.location)"
        if let time = job.time { command += " --at \(time.rfc3339)" }
        if source != job.name { command += " --as \(job.name)" }
        return command
    }
}
