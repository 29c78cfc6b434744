import Migration
import Primitives
import Storage
import Store

/// The files that all nodes have written for one log of one store, from a bootstrap or a restore onwards.
struct BackupHistory {
    /// The number of full backups that are tried to learn a history's cluster.
    private static let maxProbes: Int = 8

    /// The tag in the file names. Files without one get an ID from the name of the first.
    let id: HistoryID
    /// Nil if no file is readable.
    private(set) var cluster: ClusterID?
    /// Whether ``id`` is known to be the history ID. Without one, each node has its own tag for the same log.
    private(set) var isIdentified: Bool = false
    private(set) var files: [StoredFile] = []
    private(set) var claims: [BackupMarker.Claim] = []
    /// The newest one; nil if an earlier release wrote the files, or if it is lost.
    private(set) var manifest: BackupManifest?
    private(set) var clockSteps: [ClockStep] = []
    /// The history of the store's cluster, if it is known.
    private(set) var lineage: ClusterLineage?
    /// False for the group of a restore that was never completed.
    private(set) var hasServed: Bool = true
    /// Whether a replica has closed after the last entry, as all do when their namespace is deleted.
    var isClosed: Bool = false
    /// Whether a standby site has taken over from its cluster, which may have written files after that.
    private(set) var isSuperseded: Bool = false
    /// The locks of the histories that have replaced this one.
    private(set) var successorLocks: LockDelay = LockDelay()
    /// When the first file was written, rounded down to seconds.
    private(set) var start: WallTime = WallTime(milliseconds: .max)
    /// The last sign of activity.
    private(set) var end: WallTime = WallTime(milliseconds: 0)

    private init(id: HistoryID) { self.id = id }

    private mutating func add(_ file: StoredFile) {
        files.append(file)
        start = min(start, file.name.time)
        end = max(end, file.name.time)
    }

    /// Groups files into histories, oldest first.
    static func all(
        in contents: DirectoryContents, markers: [BackupMarker], superseded: [HistoryID],
        in location: BackupFiles
    )
        throws(BackupReadError) -> [BackupHistory]
    {
        let files: [StoredFile] = contents.files.sorted {
            ($0.name.time, $0.name.last, $0.path) < ($1.name.time, $1.name.last, $1.path)
        }
        var histories: [BackupHistory] = try tagged(files, contents.manifests, in: location)
        for index in histories.indices {
            try histories[index].describe(with: contents.manifests, markers, in: location)
            histories[index].isSuperseded = superseded.contains(histories[index].clusterHistory)
        }
        histories += try untagged(files.filter { $0.name.tag == nil }, in: location)
        for successor in HistoryChoice.newest(of: histories) {
            guard let delay = successor.manifest?.lockDelay else { continue }
            for index in histories.indices where successor.replaces(histories[index]) {
                histories[index].successorLocks.formUnion(delay)
            }
        }
        return histories.sorted { ($0.start, $0.end, $0.id) < ($1.start, $1.end, $1.id) }
    }

    private mutating func describe(
        with manifests: [BackupManifest], _ markers: [BackupMarker], in location: BackupFiles
    )
        throws(BackupReadError)
    {
        let own: [BackupManifest] = manifests.filter { $0.history == id }
        claims = markers.flatMap(\.claims).filter { $0.history == id }
        manifest = own.max { $0.index < $1.index }
        if manifest != nil || !claims.isEmpty { isIdentified = true }
        if let manifest {
            clockSteps = manifest.clockSteps
            lineage = manifest.store.lineage
            hasServed = own.contains { $0.store.settings?.isRestoring != true }
        }
        // Without the manifest of the last writer, only the state knows all steps.
        let writer: String? = files.max { $0.name.last < $1.name.last }?.name.node
        let isCurrent: Bool = own.contains { $0.node == writer }
        if !isCurrent, markers.contains(where: { $0.hasManifests && $0.claims.contains { $0.history == id } })
        {
            try describeFromState(in: location)
        }
        let lastStep: UInt64 = clockSteps.last?.index.rawValue ?? 0
        let times: [WallTime] =
            files.filter { $0.name.last >= lastStep }.map(\.name.time)
            + claims.filter { $0.index.rawValue >= lastStep }.map(\.until)
        end = times.max() ?? end
    }

    private mutating func describeFromState(in location: BackupFiles) throws(BackupReadError) {
        for base in files.filter(\.name.isFull).sorted(by: { $0.name.last > $1.name.last }).prefix(
            Self.maxProbes)
        {
            let loaded: BackupFiles.Outcome<LoadedBackup> = try location.snapshot(base) { _ in true }
            guard var state = try? (consume loaded).get().keyspace else { continue }
            var replay: LogReplay = LogReplay(self, in: location)
            do throws(BackupReadError) { _ = try replay.run(on: &state) } catch {
                guard error.kind != .unavailable else { throw error }
            }
            if state.appliedIndex >= manifest?.index ?? .zero { clockSteps = state.clockSteps }
            // Only the files of `default` are in no subdirectory.
            if base.path == base.name.text { lineage = ClusterLineage(of: state) }
            return
        }
    }

    private static func tagged(_ files: [StoredFile], _ manifests: [BackupManifest], in location: BackupFiles)
        throws(BackupReadError)
        -> [BackupHistory]
    {
        // Until a history has its ID, a node tags files with its own. Its next incremental file has both.
        var historyOfWriter: [UInt64: HistoryID] = [:]
        var clusters: [UInt64: ClusterID] = [:]
        var probed: [UInt64: Set<String>] = [:]
        for manifest in manifests { clusters[manifest.history.rawValue] = manifest.cluster }
        let described: Set<UInt64> = Set(clusters.keys)
        let needsProbes: Bool = !files.compactMap(\.name.tag).allSatisfy(described.contains)
        for file in files where needsProbes && !file.name.isFull {
            guard let tag = file.name.tag, probed[tag, default: []].insert(file.name.node).inserted,
                case .success(let header) = try location.incrementalHeader(of: file)
            else { continue }
            clusters[tag] = header.cluster
            if let origin = header.origin, let id = origin.history { historyOfWriter[origin.writer] = id }
        }
        var histories: [HistoryID: BackupHistory] = [:]
        for file in files {
            guard let tag = file.name.tag else { continue }
            let id: HistoryID = historyOfWriter[tag] ?? HistoryID(tag)
            histories[id, default: BackupHistory(id: id)].add(file)
        }
        var result: [BackupHistory] = []
        for var history in histories.values.sorted(by: { $0.id < $1.id }) {
            history.isIdentified = historyOfWriter.values.contains(history.id)
            history.cluster = clusters[history.id.rawValue]
            for file in history.files.filter(\.name.isFull).suffix(maxProbes).reversed()
            where !described.contains(history.id.rawValue) {
                guard case .success(let header) = try location.snapshotHeader(of: file) else { continue }
                history.cluster = header.cluster
                break
            }
            result.append(history)
        }
        return result
    }

    private static func untagged(_ files: [StoredFile], in location: BackupFiles) throws(BackupReadError)
        -> [BackupHistory]
    {
        let groups: [UntaggedBackups.History] = try UntaggedBackups.histories(
            of: files.map(\.name),
            snapshotHeader: { (file: Int) throws(BackupReadError) -> CheckpointHeader? in
                guard case .success(let header) = try location.snapshotHeader(of: files[file]) else {
                    return nil
                }
                return header
            },
            clusterOfIncremental: { (file: Int) throws(BackupReadError) -> ClusterID? in
                guard case .success(let header) = try location.incrementalHeader(of: files[file]) else {
                    return nil
                }
                return header.cluster
            })
        return groups.map { group in
            var history: BackupHistory = BackupHistory(id: group.id)
            history.cluster = group.cluster
            for file in group.files { history.add(files[file]) }
            return history
        }
    }

    /// The last entry that is known to have been committed. A tail follows such an entry.
    var lastIndex: UInt64 {
        files.map { $0.name.isCommitted ? $0.name.last : max($0.name.first, 1) - 1 }.max() ?? 0
    }
}
