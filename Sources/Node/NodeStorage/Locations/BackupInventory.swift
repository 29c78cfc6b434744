// What `parley backup list` shows.
import BackupStorage
package import Primitives
import Store

/// The restorable times of one history of a namespace or shard.
package struct StoreInventory {
    package enum State: String {
        /// It was in use when its cluster last wrote a backup.
        case current
        case deleted
        /// A restore, a recovery or a new namespace of the same name has followed it.
        case replaced
    }

    package let namespace: String
    package let shard: Int?
    /// Nil for a store that is in the catalogue, but has no files.
    package let history: HistoryID?
    package let state: State
    package let nodes: [String]
    /// The restorable periods in order. There is a gap between each two.
    package let spans: [ClosedRange<WallTime>]
    package let bytes: Int
    /// Why the newest files can't be restored; nil if they can.
    package let problem: String?
}

extension BackupRepository {
    /// Lists the histories of all stores in a location, `default` first, and warnings about the list.
    package func inventory() throws(BackupReadError) -> (stores: [StoreInventory], warnings: [String]) {
        var inventory: Inventory = Inventory(index: try index())
        try inventory.build()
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
        for root in index.roots {
            var choice: HistoryChoice = HistoryChoice()
            choice.preferred = root.id
            let isCurrent: Bool = (try? choice.current(of: index.roots, at: .latest))?.id == root.id
            try add(root, of: Namespace.defaultName, state: isCurrent ? .current : .replaced)
            if isCurrent { try readCatalogue(of: root) }
        }
        let names: [String] = Set(index.stores).union(groups.keys).sorted {
            let (a, b) = (Namespace.split($0), Namespace.split($1))
            return (a.namespace, a.shard ?? -1) < (b.namespace, b.shard ?? -1)
        }
        for name in names { try addStore(name) }
    }

    private mutating func readCatalogue(of root: BackupHistory) throws(BackupReadError) {
        do throws(BackupReadError) {
            let time: RestoreTime = try RestorableSpan(of: root, in: index.files).nearest(to: .latest)
            let backup: LoadedBackup = try StoreSelection(root, at: time, in: index.files).load(progress: {
                _ in true
            })
            for entry in backup.keyspace.namespaces() where entry.isReady {
                let cluster: ClusterID = Namespace.clusterID(of: entry.group, in: backup.header.cluster)
                groups[entry.name, default: []].append((cluster, root))
            }
        } catch {
            guard error.affectsOneFile, error.kind != .encrypted else { throw error }
            warnings.append("the catalogue can't be read, so its namespaces appear as deleted: \(error)")
        }
    }

    private mutating func addStore(_ name: String) throws(BackupReadError) {
        let histories: [BackupHistory] = try index.histories(of: [name])
        let current: [HistoryID?] = (groups[name] ?? []).map {
            (try? index.history(among: histories, cluster: $0.cluster, under: $0.root, at: .latest))?.id
        }
        for history in histories {
            let former: StoreInventory.State = groups[name] == nil ? .deleted : .replaced
            try add(history, of: name, state: current.contains(history.id) ? .current : former)
        }
        guard current.contains(nil) else { return }
        let (namespace, shard) = Namespace.split(name)
        rows.append(
            StoreInventory(
                namespace: namespace, shard: shard, history: nil, state: .current, nodes: [], spans: [],
                bytes: 0,
                problem: "it has no backup"))
    }

    private mutating func add(_ history: BackupHistory, of name: String, state: StoreInventory.State)
        throws(BackupReadError)
    {
        let span: RestorableSpan = try RestorableSpan(of: history, in: index.files)
        var spans: [ClosedRange<WallTime>] = []
        for segment in span.segments {
            // A store that has applied no command yet has no time.
            let start: WallTime =
                segment.start.milliseconds > 0 ? segment.start : min(history.start, segment.end)
            if let last = spans.last, start <= last.upperBound {
                spans[spans.count - 1] = last.lowerBound...max(last.upperBound, segment.end)
            } else {
                spans.append(start...segment.end)
            }
        }
        let (namespace, shard) = Namespace.split(name)
        rows.append(
            StoreInventory(
                namespace: namespace, shard: shard, history: history.id, state: state,
                nodes: Set(history.files.map(\.name.node)).sorted(), spans: spans,
                bytes: history.files.reduce(0) { $0 + $1.bytes }, problem: span.endFailure?.message))
    }
}
