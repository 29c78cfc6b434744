package import BackupStorage
package import Cryptography
import Platform
package import Primitives
package import Store

/// One store that can be loaded from backups.
package struct StorePlan: Equatable, Sendable {
    /// The name of the namespace or shard.
    package let name: String
    /// The cluster ID of the group that wrote the backups.
    package let cluster: ClusterID
    /// The size of the files to read.
    package let bytes: Int
    /// The size of the full backup. Changes may overwrite each other, so only it predicts the state's.
    package let stateBytes: Int
    /// The last sign of activity of a store that has not written its final backup.
    var openUntil: WallTime?

    package init(name: String, cluster: ClusterID, bytes: Int, stateBytes: Int? = nil) {
        self.stateBytes = stateBytes ?? bytes
        self.name = name
        self.cluster = cluster
        self.bytes = bytes
    }
}

package struct NamespacePlan: Sendable {
    /// The catalogue entry of the first store. Nil for `default`, for a lone file, and for a store that is no
    /// longer in any backup of the catalogue.
    package let settings: Namespace?
    /// The stores in shard order.
    package let stores: [StorePlan]
}

/// Reads namespaces from a directory, a bucket or a single file. Its calls block, and it writes nothing.
///
/// Each call lists the location again, so a call that has failed with `outsideSpan` may succeed later.
package final class BackupRepository {
    private enum Source {
        case location(BackupTarget)
        case file(BackupArchive)
    }

    /// The number of backups of `default` in which a deleted namespace's catalogue entry is sought.
    private static let maxCatalogues: Int = 8

    /// Decides between clusters that share the location. A node should prefer its root group's history.
    package var choice: HistoryChoice = HistoryChoice()
    private let source: Source
    let identities: [AgeIdentity]

    package init(_ target: BackupTarget, identities: [AgeIdentity] = []) {
        source = .location(target)
        self.identities = identities
    }

    /// Opens a bucket, a directory, a backup file or an archive.
    package init(_ text: String, identityFiles: [String] = [], variables: (String) -> String?)
        throws(BackupReadError)
    {
        let identities: [AgeIdentity] = try readIdentities(from: identityFiles)
        self.identities = identities
        guard Self.isLocation(text) else {
            source = .file(BackupArchive(path: text, identities: identities))
            return
        }
        do throws(BackupError) { source = .location(try BackupTarget(text, variables: variables)) } catch {
            // The message omits the URL, which may contain a password.
            throw BackupReadError(.unavailable, error.description)
        }
    }

    /// Returns whether the text names a bucket or a directory, rather than a file.
    package static func isLocation(_ text: String) -> Bool {
        text.firstRange(of: "://") != nil || text != "-" && (try? Files.list(text)) != nil
    }

    /// Finds `default`, a namespace or one shard as of a time, and checks that its files reach that time.
    /// The latest state of a deleted namespace is its last one.
    package func plan(namespace name: String, at time: RestoreTime) throws(BackupReadError) -> NamespacePlan {
        if case .file(let archive) = source { return try archive.plan(namespace: name) }
        let index: BackupIndex = try index()
        guard name != Namespace.defaultName else {
            return NamespacePlan(
                settings: nil, stores: [try plan(name, try index.root(at: time), time, index)])
        }
        guard let (entries, cluster) = try catalogueEntries(of: name, at: time, in: index) else {
            return try planWithoutCatalogue(name, at: time, in: index)
        }
        var stores: [StorePlan] = []
        for entry in entries {
            let group: ClusterID = Namespace.clusterID(of: entry.group, in: cluster)
            stores.append(try plan(entry.name, try history(of: entry.name, group, time, index), time, index))
        }
        return NamespacePlan(settings: entries.first, stores: stores)
    }

    /// Loads a store as of a time. `progress` gets the number of bytes read, and returns whether to continue.
    package func load(_ store: StorePlan, at time: RestoreTime, progress: (_ bytes: Int) -> Bool)
        throws(BackupReadError) -> LoadedBackup
    {
        try withoutActuallyEscaping(progress) { progress throws(BackupReadError) -> LoadedBackup in
            if case .file(let archive) = source {
                return try archive.load(store, at: time, progress: progress)
            }
            let index: BackupIndex = try index()
            let history: BackupHistory = try history(of: store.name, store.cluster, time, index)
            do throws(BackupReadError) {
                return try StoreSelection(history, at: time, in: index.files).load(progress: progress)
            } catch { throw error.about(store.name) }
        }
    }

    func index() throws(BackupReadError) -> BackupIndex {
        switch source {
        case .location(let target):
            return try BackupIndex(BackupFiles(target, identities: identities), choice: choice)
        case .file(let archive):
            throw BackupReadError(.notFound, "\(archive.path) is not a directory or a bucket")
        }
    }

    private func history(of store: String, _ cluster: ClusterID, _ time: RestoreTime, _ index: BackupIndex)
        throws(BackupReadError) -> BackupHistory
    {
        if store == Namespace.defaultName { return try index.root(at: time) { $0.cluster == cluster } }
        do throws(BackupReadError) {
            do throws(BackupReadError) {
                return try index.history(
                    of: store, cluster: cluster, under: try index.root(at: time), at: time)
            } catch {
                guard error.kind == .notFound else { throw error }
                // A deleted namespace may belong to an earlier history of the cluster.
                return try index.history(of: store, cluster: cluster, under: nil, at: time)
            }
        } catch { throw error.about(store) }
    }

    private func plan(_ name: String, _ history: BackupHistory, _ time: RestoreTime, _ index: BackupIndex)
        throws(BackupReadError) -> StorePlan
    {
        do throws(BackupReadError) {
            let selection: StoreSelection = try StoreSelection(history, at: time, in: index.files)
            var plan: StorePlan = StorePlan(
                name: name, cluster: history.cluster ?? .zero, bytes: selection.bytes,
                stateBytes: selection.bases.first?.bytes)
            plan.openUntil = history.isClosed ? nil : history.end
            return plan
        } catch { throw error.about(name) }
    }

    /// Returns a namespace's entries in the catalogue of a time, and the ID of its cluster. For `latest` they
    /// are its last ones; nil if those are in no backup.
    private func catalogueEntries(of name: String, at time: RestoreTime, in index: BackupIndex)
        throws(BackupReadError) -> (entries: [Namespace], cluster: ClusterID)?
    {
        let stores: [String] = [name, "\(name).0"]
        guard stores.contains(where: index.stores.contains) else {
            throw BackupReadError(
                .notFound, "\(index.files.location) has no backups of the namespace '\(name)'")
        }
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
                throw BackupReadError(
                    .outsideSpan, "the namespace '\(name)' did not exist at \(time)",
                    isAfterEnd: span.segments.allSatisfy { $0.end < time.limit })
            }
            if !last.isEmpty { return (last, backup.header.cluster) }
            let end: WallTime = try index.histories(of: stores).map(\.end).max() ?? backup.header.lastTime
            let earlier: WallTime = min(end, WallTime(milliseconds: backup.header.lastTime.milliseconds - 1))
            guard earlier < next.limit else { break }
            next = .time(earlier)
        }
        return nil
    }

    /// Plans a store whose files have outlived the backups of its catalogue entry.
    private func planWithoutCatalogue(_ name: String, at time: RestoreTime, in index: BackupIndex)
        throws(BackupReadError) -> NamespacePlan
    {
        // In a shared location the files could be another cluster's.
        let isShared: Bool = (try? HistoryChoice().current(of: index.roots, at: time)) == nil
        guard !isShared, let history = try choice.current(of: try index.histories(of: [name]), at: time)
        else {
            throw BackupReadError(
                .notFound,
                "no backup of the catalogue has the namespace '\(name)'; if it had shards, restore each one "
                    + "under another name")
        }
        return NamespacePlan(settings: nil, stores: [try plan(name, history, time, index)])
    }
}
