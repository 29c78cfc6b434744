// What `parley backup list` shows.
package import Primitives
import Storage
import Store

/// The restorable times of one history of a namespace or shard.
package struct StoreInventory: Sendable {
    package enum State: String, Sendable {
        /// It was in use when its cluster last wrote a backup.
        case current
        case deleted
        /// A restore, a recovery, a division or a new namespace of the same name has followed it.
        case replaced
    }

    package let namespace: String
    package let shard: Int?
    /// Nil for a store that is in the catalogue, but has no files.
    package let history: HistoryID?
    /// The history that this one was restored from, if that is known.
    package let parent: HistoryID?
    package let state: State
    package let nodes: [String]
    /// The restorable periods in order. There is a gap between each two.
    package let spans: [ClosedRange<WallTime>]
    package let bytes: Int
    /// Why the newest files can't be restored; nil if they can.
    package let problem: String?

    package var name: String { namespace + (shard.map { ".\($0)" } ?? "") }
}

extension BackupRepository {
    /// Lists the histories of all stores in a location, `default` first, and warnings about the list.
    package func inventory() throws(BackupReadError) -> (stores: [StoreInventory], warnings: [String]) {
        var inventory: Inventory = Inventory(index: try index())
        try inventory.build()
        if let unknown = choice.required.first(where: { id in !inventory.rows.contains { $0.history == id } })
        {
            throw BackupReadError(
                .notFound, "--history \(unknown) is no history in \(inventory.index.files.location)")
        }
        return (inventory.rows, inventory.warnings)
    }
}

private struct Inventory {
    let index: BackupIndex
    var rows: [StoreInventory] = []
    var warnings: [String] = []
    /// The groups that each store has in the newest catalogues.
    private var groups: [String: [(cluster: ClusterID, root: BackupHistory)]] = [:]

    init(index: BackupIndex) { self.index = index }

    mutating func build() throws(BackupReadError) {
        guard !index.roots.isEmpty || !index.stores.isEmpty else {
            throw BackupReadError(.notFound, "\(index.files.location) has no scheduled backups")
        }
        let current: [HistoryID] = HistoryChoice.newest(of: index.roots).map(\.id)
        for root in index.roots {
            let isCurrent: Bool = current.contains(root.id)
            if isSelected([root.id]) {
                rows.append(try row(root, of: Namespace.defaultName, state: isCurrent ? .current : .replaced))
            }
            if isCurrent { try readCatalogue(of: root) }
        }
        let names: [String] = Set(index.stores).union(groups.keys).sorted {
            let (a, b) = (Namespace.split($0), Namespace.split($1))
            return (a.namespace, a.shard ?? -1) < (b.namespace, b.shard ?? -1)
        }
        let stores: [[StoreInventory]] = try names.concurrentMap(limit: index.files.concurrency) { [self] in
            try rows(of: $0)
        }
        rows += stores.joined()
    }

    private func isSelected(_ ids: [HistoryID]) -> Bool {
        index.choice.required.isEmpty || ids.contains(where: index.choice.required.contains)
    }

    private mutating func readCatalogue(of root: BackupHistory) throws(BackupReadError) {
        if let manifest = root.manifest {
            for group in manifest.store.groups where manifest.store.settings == nil {
                groups[group.name, default: []].append(
                    (Namespace.clusterID(of: group.id, in: manifest.cluster), root))
            }
            return
        }
        do throws(BackupReadError) {
            let time: RestoreTime = try RestorableSpan(of: root, in: index.files).nearest(to: .latest)
            let backup: LoadedBackup = try StoreSelection(root, at: time, in: index.files).load(progress: {
                _ in true
            })
            for entry in backup.keyspace.namespaces() where entry.isReady {
                let cluster: ClusterID = Namespace.clusterID(of: entry.shardID, in: backup.header.cluster)
                groups[entry.name, default: []].append((cluster, root))
            }
        } catch {
            guard error.affectsOneFile, error.kind != .encrypted else { throw error }
            warnings.append("the catalogue can't be read, so its namespaces appear as deleted: \(error)")
        }
    }

    private func rows(of name: String) throws(BackupReadError) -> [StoreInventory] {
        let histories: [BackupHistory] = try index.histories(of: [name])
        var current: [(id: HistoryID?, root: HistoryID)] = []
        for (cluster, root) in groups[name] ?? [] {
            do throws(BackupReadError) {
                let id: HistoryID = try index.history(
                    among: histories, cluster: cluster, under: root, at: .latest
                ).id
                current.append((id, root.id))
            } catch {
                guard error.affectsOneFile else { throw error }
                current.append((nil, root.id))
            }
        }
        let former: StoreInventory.State = groups[name] ?? groups["\(name).0"] == nil ? .deleted : .replaced
        var rows: [StoreInventory] = []
        for history in histories {
            let root: HistoryID? = current.first { $0.id == history.id }?.root
            guard isSelected([history.id, root ?? history.clusterHistory]) else { continue }
            rows.append(try row(history, of: name, state: root == nil ? former : .current))
        }
        guard current.contains(where: { $0.id == nil && isSelected([$0.root]) }) else { return rows }
        let (namespace, shard) = Namespace.split(name)
        return rows + [
            StoreInventory(
                namespace: namespace, shard: shard, history: nil, parent: nil, state: .current, nodes: [],
                spans: [],
                bytes: 0, problem: "it has no backup")
        ]
    }

    private func row(_ history: BackupHistory, of name: String, state: StoreInventory.State)
        throws(BackupReadError) -> StoreInventory
    {
        let span: RestorableSpan = try RestorableSpan(of: history, in: index.files)
        // A store that has applied no command yet has no time.
        let spans: [ClosedRange<WallTime>] = span.ranges.map {
            $0.lowerBound.milliseconds > 0 ? $0 : min(history.start, $0.upperBound)...$0.upperBound
        }
        let (namespace, shard) = Namespace.split(name)
        return StoreInventory(
            namespace: namespace, shard: shard, history: history.id, parent: history.manifest?.parent,
            state: state,
            nodes: Set(history.files.map(\.name.node)).sorted(), spans: spans,
            bytes: history.files.reduce(0) { $0 + $1.bytes }, problem: span.endFailure?.message)
    }
}
