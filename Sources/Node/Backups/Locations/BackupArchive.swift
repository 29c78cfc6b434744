import NodeSettings
import Primitives
import Security
import Store

/// A single backup file as the source of a namespace: one store's snapshot, or an archive of several.
struct BackupArchive {
    let path: String
    let identities: [AgeIdentity]

    func plan(namespace name: String) throws(BackupReadError) -> NamespacePlan {
        let stream: BackupStream = try open()
        var reader: BackupReader = try BackupReader(stream)
        guard let first = reader.nextPart else {
            let header: CheckpointHeader = try reader.snapshotHeader()
            var store: StorePlan = StorePlan(name: name, cluster: header.cluster, bytes: stream.size ?? 0)
            store.completeUntil = header.lastTime
            return NamespacePlan(settings: nil, stores: [store])
        }
        let root: LoadedBackup = try reader.load()
        guard name != Namespace.defaultName else {
            var store: StorePlan = StorePlan(name: name, cluster: root.header.cluster, bytes: first.bytes)
            store.completeUntil = reader.archivedAt
            return NamespacePlan(settings: nil, stores: [store])
        }
        let entries: [Namespace] = root.keyspace.shards(of: name)
        var sizes: [String: Int] = [:]
        while let part = reader.nextPart, entries.contains(where: { sizes[$0.name] == nil }) {
            sizes[part.name] = part.bytes
            try reader.skip()
        }
        var stores: [StorePlan] = entries.compactMap { entry in
            let cluster: ClusterID = Namespace.clusterID(of: entry.shardID, in: root.header.cluster)
            return sizes[entry.name].map { StorePlan(name: entry.name, cluster: cluster, bytes: $0) }
        }
        guard !stores.isEmpty, stores.count == entries.count else { throw missing(name) }
        for index in stores.indices { stores[index].completeUntil = reader.archivedAt }
        return NamespacePlan(settings: entries.first, stores: stores)
    }

    func load(_ store: StorePlan, at time: RestoreTime, progress: @escaping (Int) -> Bool)
        throws(BackupReadError)
        -> LoadedBackup
    {
        let stream: BackupStream = try open()
        stream.progress = progress
        var reader: BackupReader = try BackupReader(stream)
        while let part = reader.nextPart, part.name != store.name { try reader.skip() }
        guard reader.archivedAt == nil || reader.nextPart != nil else { throw missing(store.name) }
        var backup: LoadedBackup = try reader.load()
        guard backup.header.cluster == store.cluster else {
            throw BackupReadError(
                .foreign, "the backup of '\(store.name)' in \(path) is that of another store")
        }
        // A lone file has no name, but a shard's state has its index.
        let source: RestoreJob = RestoreJob(
            restoring: store.name, from: [(store.name, store.cluster, store.bytes)], settings: nil)
        if reader.archivedAt == nil,
            let mismatch = source.shards.first.flatMap({ backup.keyspace.mismatch(with: $0) })
        {
            throw BackupReadError(.foreign, "\(path) is not a backup of this namespace: \(mismatch)")
        }
        backup.isNamespace = true
        do {
            try backup.move(
                to: RestorePoint(time: time, identities: identities), from: path,
                changes: reader.archivedAt == nil ? nil : directory(of: store.name, beside: path),
                completeUntil: reader.archivedAt)
        } catch {
            throw error as? BackupReadError
                ?? BackupReadError(.outsideSpan, (error as? StartError)?.message ?? "\(error)")
        }
        return backup
    }

    private func open() throws(BackupReadError) -> BackupStream {
        let stream: BackupStream = try BackupStream(path: path, identities: identities)
        guard path != "-", stream.size != nil else {
            throw BackupReadError(
                .unavailable, "a pipe can be read only once: save the backup to a file first")
        }
        return stream
    }

    private func missing(_ name: String) -> BackupReadError {
        BackupReadError(.notFound, "\(path) has no backup of the namespace '\(name)'")
    }
}
