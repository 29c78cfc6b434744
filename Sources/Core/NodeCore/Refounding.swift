// Creates data directories with an initial state. All members of a restored cluster get the backup's state at
// the same log position, as if they had been stopped together. A joining node gets its cluster's state.
public import Consensus
import Primitives
public import Store
public import WAL

/// Initializes an empty data directory with a state.
///
/// - Parameters:
///   - position: the last log entry that the state includes.
///   - members: the configuration at that position.
///   - diskNumber: a random ID that distinguishes this directory from all others.
///   - hasVote: false if the node may have voted or acknowledged entries before. It then rejoins as after a
///     lost disk.
public func refound<D: Disk>(
    _ settings: RestoreSettings, with keyspace: Keyspace, at position: LogPosition, members: Configuration,
    diskNumber: UInt64, salt: UInt32, hasVote: Bool = true, on disk: D,
    written: (Int) -> Void = { _ in }
) throws(RestoreError) {
    do {
        var folder = try DataFolder(disk: disk, path: settings.dataDirectory)
        if let identity = folder.identity {
            throw RestoreError(
                "the data directory \(settings.dataDirectory) contains data of node "
                    + "\(identity.nodeName); use an empty one")
        }
        if try hasLostIdentity(folder, disk) { throw DataFolderError.unidentified(path: folder.path) }
        // Withhold the vote until everything is written, and write the identity only after the state. An
        // interruption before the identity can be retried, and one after it counts as a lost disk.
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
