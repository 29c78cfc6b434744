import Primitives
import Storage
import Store

/// Keeps one store's state in step with its incremental files.
///
/// The unchecked conformance is safe, because one thread at a time uses a follower.
final class StoreFollower: @unchecked Sendable {
    /// A listing begins this many milliseconds before the newest file, because the nodes' clocks differ.
    private static let overlap: Int64 = 10_000

    let name: String
    let history: HistoryID
    private(set) var backup: LoadedBackup
    private(set) var completeUntil: WallTime
    /// Whether files of a history have appeared that the follower has not seen before.
    private(set) var hasNewHistory: Bool = false
    /// Whether only a later full backup leads past a gap.
    private(set) var needsReload: Bool = false
    /// Whether the catalogue has changed. Its reader resets it.
    var hasNewCatalogue: Bool = false
    /// Why the last attempt to apply new files has failed.
    private(set) var failure: BackupReadError?
    private let cluster: ClusterID?
    private var knownTags: Set<UInt64>
    private var newestFile: WallTime

    /// Loads the latest committed state, or the one at `index`. The latest one ends before a damaged file.
    init(
        _ name: String, from source: BackupHistory, beside others: [BackupHistory], upTo index: LogIndex?,
        in files: BackupFiles
    ) throws(BackupReadError) {
        let end: RestoreTime = try RestorableSpan(of: source, in: files).nearest(to: .latest)
        var selection: StoreSelection = try StoreSelection(source, at: end, in: files)
        selection.lastIndex = index?.rawValue
        selection.appliesTail = index != nil
        do {
            backup = try selection.load(progress: { _ in true })
            completeUntil = selection.completeUntil
        } catch {
            guard index == nil, error.kind == .damaged, let base = selection.bases.first else { throw error }
            selection.lastIndex = base.name.last
            backup = try selection.load(progress: { _ in true })
            completeUntil = selection.segment.start
            failure = error
        }
        self.name = name
        history = source.id
        cluster = source.cluster
        knownTags = Set((others + [source]).flatMap(\.files).compactMap(\.name.tag))
        let applied: UInt64 = backup.keyspace.appliedIndex.rawValue
        newestFile = source.files.filter { $0.name.last <= applied }.map(\.name.time).max() ?? source.start
        if failure != nil { try? advance(with: [], lists: true, in: files) }
    }

    var position: StorePosition {
        StorePosition(name: name, history: history, index: backup.keyspace.appliedIndex)
    }

    /// Gives up the state, so that its new owner changes it without a copy.
    func take() -> LoadedBackup {
        defer { backup.keyspace = Keyspace() }
        return backup
    }

    func acknowledgeHistories() { hasNewHistory = false }

    /// Applies the new files. Without `lists`, it makes no request unless a claim shows that there are any.
    /// With `isFinal`, it also applies the entries that a closed replica did not know to be committed.
    func advance(
        with claims: [BackupMarker.Claim], lists: Bool, isFinal: Bool = false, upTo index: LogIndex? = nil,
        in files: BackupFiles
    ) throws(BackupReadError) {
        let isRetry: Bool = failure.take() != nil
        do {
            try apply(claims, lists: lists || isRetry, isFinal: isFinal, upTo: index, in: files)
        } catch {
            failure = error
            throw error
        }
    }

    private func apply(
        _ claims: [BackupMarker.Claim], lists: Bool, isFinal: Bool, upTo index: LogIndex?,
        in files: BackupFiles
    ) throws(BackupReadError) {
        let claimed: LogIndex = index ?? claims.map(\.index).max() ?? .zero
        if lists || claimed > applied {
            let start: WallTime = WallTime(milliseconds: newestFile.milliseconds - Self.overlap)
            var found: [StoredFile] = try list(after: BackupFileName.stamp(of: start), in: files)
            try replay(found, claims, isFinal: isFinal, upTo: index, in: files)
            func isBehind() -> Bool {
                claimed > applied
                    || index == nil
                        && found.contains { $0.name.isCommitted && $0.name.first > applied.rawValue }
            }
            if isBehind() {
                // The clock may have been set back.
                found = try list(after: nil, in: files)
                try replay(found, claims, isFinal: isFinal, upTo: index, in: files)
            }
            let hasLaterBackup: Bool = found.contains { $0.name.isFull && $0.name.last > applied.rawValue }
            needsReload = hasLaterBackup && (isBehind() || isFinal && index == nil)
            guard !isBehind(), !needsReload else {
                throw BackupReadError(
                    .damaged, "the incremental file with log entry \(applied.next) is missing")
            }
        }
        completeUntil = claims.filter { $0.index <= applied }.map(\.until).reduce(completeUntil, max)
    }

    private var applied: LogIndex { backup.keyspace.appliedIndex }

    private func list(after start: String?, in files: BackupFiles) throws(BackupReadError) -> [StoredFile] {
        let directory: String = BackupIndex.directory(of: name)
        let sizes: [String: Int] = try files.listing(of: directory, after: start)?.files ?? [:]
        let prefix: String = directory.isEmpty ? "" : "\(directory)/"
        let all: [StoredFile] = sizes.compactMap { name, bytes in
            BackupFileName(name).map { StoredFile(path: prefix + name, name: $0, bytes: bytes) }
        }
        for tag in all.compactMap(\.name.tag) where knownTags.insert(tag).inserted { hasNewHistory = true }
        return all.filter { $0.name.tag == history.rawValue }
    }

    private func replay(
        _ found: [StoredFile], _ claims: [BackupMarker.Claim], isFinal: Bool, upTo index: LogIndex?,
        in files: BackupFiles
    ) throws(BackupReadError) {
        var replay: LogReplay = LogReplay(found, cluster: cluster, history: history, in: files)
        replay.claims = claims
        replay.period.indexes = 0...(index?.rawValue ?? .max)
        let before: LogIndex = applied
        var hasChanged: Bool = false
        defer {
            hasNewCatalogue = hasNewCatalogue || hasChanged
            completeUntil = max(completeUntil, replay.completeUntil)
            let read: Range<UInt64> = before.next.rawValue..<applied.next.rawValue
            newestFile = found.filter { read.contains($0.name.last) }.map(\.name.time).min() ?? newestFile
        }
        let hasEnded: Bool = try replay.run(on: &backup.keyspace, onCatalogue: { _ in hasChanged = true })
        if isFinal, !hasEnded {
            try replay.applyTail(to: &backup.keyspace, onCatalogue: { _ in hasChanged = true })
        }
    }
}
