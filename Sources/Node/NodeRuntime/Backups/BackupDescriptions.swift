import Storage
import Store

/// What the scheduled backups record about each namespace, according to the catalogue.
struct BackupDescriptions {
    /// Without a shard's own entry.
    private var byNamespace: [String: StoreDescription] = [:]

    /// `lineage` is nil unless backups are written.
    mutating func update(_ namespaces: [Namespace], in lineage: ClusterLineage?) {
        let previous: [String: StoreDescription] = exchange(&byNamespace, with: [:])
        guard let lineage else { return }
        for (name, shards) in Dictionary(grouping: namespaces, by: \.baseName) {
            let new: StoreDescription = StoreDescription(
                nil, among: shards.sorted { ($0.name.utf8.count, $0.name) < ($1.name.utf8.count, $1.name) },
                in: lineage)
            // Each shard compares the list of all shards, which is quick only if the storage is the same.
            byNamespace[name] = previous[name] == new ? previous[name] : new
        }
    }

    subscript(namespace: Namespace) -> StoreDescription? {
        byNamespace[namespace.baseName]?.describing(namespace)
    }
}
