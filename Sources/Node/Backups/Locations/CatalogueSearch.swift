import Primitives
import Store

/// Finds a namespace whose manifest is lost or was never written, by loading backups of `default`.
struct CatalogueSearch {
    /// The number of backups of `default` in which a deleted namespace's catalogue entry is sought.
    private static let maxCatalogues: Int = 8

    let name: String
    let time: RestoreTime
    let index: BackupIndex
    /// The histories of the namespace's first store.
    let histories: [BackupHistory]

    /// Returns nil if no backup of the catalogue has the namespace.
    func plan() throws(BackupReadError) -> NamespacePlan? {
        guard let (entries, cluster) = try entries() else { return nil }
        let stores: [StorePlan] = try entries.concurrentMap(limit: index.files.concurrency) { entry in
            let group: ClusterID = Namespace.clusterID(of: entry.shardID, in: cluster)
            let history: BackupHistory = try index.history(of: entry.name, cluster: group, at: time)
            return try StorePlan(entry.name, from: history, at: time, in: index.files)
        }
        return NamespacePlan(settings: entries.first, stores: stores)
    }

    /// Returns a namespace's entries in the catalogue of a time, and the ID of its cluster. For `latest` they
    /// are its last ones; nil if those are in no backup.
    private func entries() throws(BackupReadError) -> (entries: [Namespace], cluster: ClusterID)? {
        var next: RestoreTime = time
        for _ in 0..<Self.maxCatalogues {
            let root: BackupHistory = try index.root(at: next)
            // The stores' own spans decide whether the time can be restored.
            let span: RestorableSpan = try RestorableSpan(of: root, in: index.files)
            let nearest: RestoreTime = span.nearest(to: next)
            var last: [Namespace] = []
            // The groups of an unfinished restore have acknowledged no write, and may have no backup.
            func record(_ state: Keyspace) {
                let entries: [Namespace] = state.shards(of: name)
                if !entries.isEmpty, entries.allSatisfy(\.servesClients) { last = entries }
            }
            let backup: LoadedBackup = try StoreSelection(root, at: nearest, in: index.files).load(
                progress: { _ in true }, onCatalogue: record)
            record(backup.keyspace)
            if time != .latest {
                var current: [Namespace] = backup.keyspace.shards(of: name)
                if current.contains(where: \.isRestoring), !last.isEmpty { current = last }
                if let first = current.first, first.createdAt <= time.limit, current.allSatisfy(\.isReady) {
                    return (current, backup.header.cluster)
                }
                // The catalogue of that time may have expired.
                guard span.contains(time.limit) || span.segments.allSatisfy({ $0.end < time.limit }) else {
                    return nil
                }
                throw BackupReadError(
                    .outsideSpan, "the namespace '\(name)' did not exist at \(time)",
                    isAfterEnd: span.segments.allSatisfy { $0.end < time.limit })
            }
            if !last.isEmpty { return (last, backup.header.cluster) }
            let end: WallTime = histories.map(\.end).max() ?? backup.header.lastTime
            let earlier: WallTime = min(end, WallTime(milliseconds: backup.header.lastTime.milliseconds - 1))
            guard earlier < next.limit else { break }
            next = .time(earlier)
        }
        return nil
    }
}
