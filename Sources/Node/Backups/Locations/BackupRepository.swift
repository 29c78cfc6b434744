import Platform
package import Primitives
package import Security
package import Storage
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
    /// The time up to which the files confirm that no write is missing; nil if it is unknown.
    package internal(set) var completeUntil: WallTime?
    /// The last sign of activity in a location, and whether that was a final backup.
    var activeUntil: WallTime?
    var isClosed: Bool = false
    /// The histories of the store and of its cluster, if they are known.
    var history: HistoryID?
    var clusterHistory: HistoryID?

    package init(name: String, cluster: ClusterID, bytes: Int, stateBytes: Int? = nil) {
        self.stateBytes = stateBytes ?? bytes
        self.name = name
        self.cluster = cluster
        self.bytes = bytes
    }

    init(_ name: String, from source: BackupHistory, at time: RestoreTime, in files: BackupFiles)
        throws(BackupReadError)
    {
        let selection: StoreSelection
        do throws(BackupReadError) { selection = try StoreSelection(source, at: time, in: files) } catch {
            throw error.about(name)
        }
        self.init(
            name: name, cluster: source.cluster ?? .zero, bytes: selection.bytes,
            stateBytes: selection.bases.first?.bytes)
        completeUntil = selection.completeUntil
        isClosed = source.isClosed
        activeUntil = max(source.end, selection.segment.end)
        history = source.id
        clusterHistory = source.lineage?.id
    }
}

package struct NamespacePlan: Sendable {
    /// The catalogue entry of the first store. Nil for `default`, for a lone file, and for a store that is no
    /// longer in any backup of the catalogue.
    package let settings: Namespace?
    /// The stores in shard order.
    package let stores: [StorePlan]
    /// The last activity of each history of this name that has no final backup, whether or not it was chosen.
    var openHistories: [WallTime] = []
    /// Names the choices if the operator may have meant a deleted namespace of the same name.
    var ambiguity: String?
}

/// Reads namespaces from a directory, a bucket or a single file. Its calls block, and it writes nothing.
///
/// Each call lists the location again, so a call that has failed with `outsideSpan` may succeed later.
package final class BackupRepository {
    private enum Source {
        case location(BackupTarget)
        case file(BackupArchive)
    }

    /// Decides between clusters that share the location. A node should prefer its root group's history.
    package var choice: HistoryChoice = HistoryChoice()
    /// Reading is cancelled when the process uses more memory.
    package var maxMemory: Int?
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
        BackupTarget.isURL(text) || text != "-" && (try? Files.list(text)) != nil
    }

    /// Finds `default`, a namespace or one shard as of a time, and checks that its files reach that time.
    /// The latest state of a deleted namespace is its last one.
    package func plan(namespace name: String, at time: RestoreTime) throws(BackupReadError) -> NamespacePlan {
        if case .file(let archive) = source { return try archive.plan(namespace: name) }
        return try NamespaceSearch(name: name, time: time, index: try index()).plan()
    }

    /// Loads a store as of a time. `progress` gets the number of bytes read, and returns whether to continue.
    package func load(
        _ store: StorePlan, at time: RestoreTime, assumesIdle: Bool = false, progress: (_ bytes: Int) -> Bool
    ) throws(BackupReadError) -> LoadedBackup {
        try withoutActuallyEscaping(progress) { progress throws(BackupReadError) -> LoadedBackup in
            if case .file(let archive) = source {
                return try archive.load(store, at: time, progress: progress)
            }
            let index: BackupIndex = try index(requiring: store.history)
            let history: BackupHistory = try index.history(of: store.name, cluster: store.cluster, at: time)
            do throws(BackupReadError) {
                var backup: LoadedBackup = try StoreSelection(
                    history, at: time, assumesIdle: assumesIdle, in: index.files
                ).load(progress: progress)
                backup.keyspace.start(backup.laterLocks)
                return backup
            } catch { throw error.about(store.name) }
        }
    }

    /// Whether a store's group leads to its history without ``HistoryChoice/required``, as in a restore job.
    func isFoundByGroup(_ store: StorePlan, at time: RestoreTime) throws(BackupReadError) -> Bool {
        let required: [HistoryID] = exchange(&choice.required, with: [])
        defer { choice.required = required }
        let index: BackupIndex = try index()
        return (try? index.history(of: store.name, cluster: store.cluster, at: time))?.id == store.history
    }

    func index(requiring history: HistoryID? = nil) throws(BackupReadError) -> BackupIndex {
        var choice: HistoryChoice = choice
        if let history { choice.required = [history] }
        switch source {
        case .location(let target):
            return try BackupIndex(
                BackupFiles(target, identities: identities, maxMemory: maxMemory), choice: choice)
        case .file(let archive):
            throw BackupReadError(.notFound, "\(archive.path) is not a directory or a bucket")
        }
    }
}
