// Data folders that begin with a state. The members of a new cluster get that of a backup, all of them the
// same, at the same place in the log, as if they had been stopped together; who joins a cluster gets what it
// has.
public import Consensus
import Primitives
public import Store
public import WAL

/// Puts a state into an empty data folder.
///
/// - Parameters:
///   - position: the last entry of the log that the state holds.
///   - members: who belonged to the cluster then.
///   - disk number: what tells this folder from any other; random.
///   - hasVote: false if the node may have promised something before: it then rejoins as after a lost disk.
public func refound<D: Disk>(
    _ settings: RestoreSettings, with keyspace: Keyspace, at position: LogPosition, members: Configuration,
    diskNumber: UInt64, salt: UInt32, hasVote: Bool = true, on disk: D,
    written: (Int) -> Void = { _ in }
) throws(RestoreError) {
    do {
        var folder = try DataFolder(disk: disk, path: settings.dataDirectory)
        if let identity = folder.identity {
            throw RestoreError(
                "the data folder \(settings.dataDirectory) has data of node \(identity.nodeName): use an "
                    + "empty one")
        }
        if try hasLostIdentity(folder, disk) { throw DataFolderError.unidentified(path: folder.path) }
        // Without a vote until everything is there. And the folder is this node's only once it has the state:
        // what is cut short before can be begun anew, and what is cut short later counts as a lost disk.
        var standing = Standing(disk: diskNumber, hasVote: false)
        try standing.write(to: folder.path, on: disk)
        try disk.createDirectory(folder.checkpointDirectory)
        let store = CheckpointStore(disk: disk, directory: folder.checkpointDirectory)
        try store.removeAll()
        var file = try store.write(position, from: .own)
        var source = Store.CheckpointWriter(
            keyspace, cluster: settings.cluster, configuration: members.encode())
        var bytes = 0
        while let piece = source.next() {
            written(bytes)
            try file.append(piece)
            bytes += piece.count
        }
        _ = try file.finish()
        let identity = FolderIdentity(
            cluster: settings.cluster, node: settings.options.id, nodeName: settings.nodeName, group: .first,
            salt: salt)
        try folder.initialise(as: identity, limits: settings.logLimits)
        try DataFolder.raise(to: keyspace.agreedLevel, in: folder.path, on: disk)
        var log = try WriteAheadLog(
            disk: disk, directory: folder.logDirectory, identity: identity, limits: settings.logLimits)
        try log.reset(to: position, hardState: HardState(term: position.term, commit: position.index))
        guard hasVote else { return }
        standing.hasVote = true
        try standing.write(to: folder.path, on: disk)
    } catch let error as RestoreError {
        throw error
    } catch {
        throw RestoreError("\(error)")
    }
}
