import BackupStorage
package import Primitives
import Store

/// The files that all nodes have written for one log of one store, from a bootstrap or a restore onwards.
struct BackupHistory {
    /// A restore by a release without history IDs shows only as a jump of the revision.
    private static let restoreJump: UInt64 = Keyspace.countersBetweenHistories / 2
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
    /// Whether a replica has closed after the last entry, as all do when their namespace is deleted.
    var isClosed: Bool = false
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
    static func all(of files: [StoredFile], claims: [BackupMarker.Claim], in location: BackupFiles)
        throws(BackupReadError) -> [BackupHistory]
    {
        let files: [StoredFile] = files.sorted {
            ($0.name.time, $0.name.last, $0.path) < ($1.name.time, $1.name.last, $1.path)
        }
        var histories: [BackupHistory] = try tagged(files, in: location)
        for index in histories.indices {
            let own: [BackupMarker.Claim] = claims.filter { $0.history == histories[index].id }
            histories[index].claims = own
            histories[index].end = own.map(\.until).reduce(histories[index].end, max)
            if !own.isEmpty { histories[index].isIdentified = true }
        }
        histories += try untagged(files.filter { $0.name.tag == nil }, in: location)
        return histories.sorted { ($0.start, $0.end, $0.id) < ($1.start, $1.end, $1.id) }
    }

    private static func tagged(_ files: [StoredFile], in location: BackupFiles) throws(BackupReadError)
        -> [BackupHistory]
    {
        // Until a history has its ID, a node tags files with its own. Its next incremental file has both.
        var historyOfWriter: [UInt64: HistoryID] = [:]
        var clusters: [UInt64: ClusterID] = [:]
        var probed: [UInt64: Set<String>] = [:]
        for file in files where !file.name.isFull {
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
            for file in history.files.filter(\.name.isFull).suffix(maxProbes).reversed() {
                guard case .success(let header) = try location.snapshotHeader(of: file) else { continue }
                history.cluster = header.cluster
                break
            }
            result.append(history)
        }
        return result
    }

    /// Groups the files of releases that wrote no tags, by their cluster and by the restores between them.
    private static func untagged(_ files: [StoredFile], in location: BackupFiles) throws(BackupReadError)
        -> [BackupHistory]
    {
        var histories: [BackupHistory] = []
        var revisions: [ClusterID: UInt64] = [:]
        for file in files where file.name.isFull {
            var current: Int? = histories.indices.last
            var cluster: ClusterID?
            if case .success(let header) = try location.snapshotHeader(of: file) {
                let revision: UInt64 = header.revision.rawValue
                let previous: UInt64 = revisions.updateValue(revision, forKey: header.cluster) ?? revision
                cluster = header.cluster
                current = histories.lastIndex { $0.cluster == cluster }
                let own: StoredFile? = current.flatMap {
                    histories[$0].files.last { $0.name.node == file.name.node }
                }
                let hasJumped: Bool = max(revision, previous) - min(revision, previous) > restoreJump
                if hasJumped || own?.name.last ?? 0 > file.name.last { current = nil }
            }
            if current == nil {
                histories.append(BackupHistory(id: HistoryID(fnv1a(file.name.text.utf8))))
                histories[histories.count - 1].cluster = cluster
            }
            histories[current ?? histories.count - 1].add(file)
        }
        for file in files where !file.name.isFull {
            var cluster: ClusterID?
            if revisions.count > 1, case .success(let header) = try location.incrementalHeader(of: file) {
                cluster = header.cluster
            }
            let index: Int? = histories.lastIndex {
                $0.start <= file.name.time && (cluster == nil || $0.cluster == cluster)
            }
            if let index { histories[index].add(file) }
        }
        return histories
    }
}

/// Chooses among the histories of a store.
package struct HistoryChoice {
    /// The histories that the operator has named. They are used whatever the time.
    package var required: [HistoryID] = []
    /// The history to take if several were written at the same time, such as that of the running cluster.
    package var preferred: HistoryID?

    package init() {}

    /// Returns the history that was current at a time, or the first if none had begun. `histories` is sorted.
    func current(of histories: [BackupHistory], at time: RestoreTime) throws(BackupReadError)
        -> BackupHistory?
    {
        if let named = histories.last(where: { required.contains($0.id) }) { return named }
        let begun: [BackupHistory] = histories.filter { $0.start <= time.limit }
        guard let newest = begun.last ?? histories.first else { return nil }
        func isRival(_ other: BackupHistory) -> Bool {
            other.id != newest.id
                && (other.cluster != newest.cluster || other.isIdentified && newest.isIdentified)
        }
        // Names have whole seconds, so a successor may seem to begin within its predecessor's last second.
        let second: Int64 = 1_000
        let rivals: [BackupHistory] = begun.filter {
            isRival($0) && $0.end.milliseconds >= newest.start.milliseconds + second
        }
        guard rivals.isEmpty else {
            if let own = (rivals + [newest]).first(where: { $0.id == preferred }) { return own }
            let choices: [String] = (rivals + [newest]).map {
                "\($0.id) (nodes \(Set($0.files.map(\.name.node)).sorted().joined(separator: ", ")), "
                    + "last written \($0.end.rfc3339))"
            }
            throw BackupReadError(
                .foreign,
                "several clusters have written to this location at the same time; choose one with "
                    + "--history ID: \(choices.joined(separator: "; "))")
        }
        let copies: [BackupHistory] = begun.filter { !isRival($0) && $0.end >= newest.start }
        return copies.max { ($0.end, $0.lastIndex) < ($1.end, $1.lastIndex) } ?? newest
    }
}

extension BackupHistory {
    /// The last entry that is known to have been committed. A tail follows such an entry.
    var lastIndex: UInt64 {
        files.map { $0.name.isCommitted ? $0.name.last : max($0.name.first, 1) - 1 }.max() ?? 0
    }
}
