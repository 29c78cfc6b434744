// Creates data directories with an initial state. All members of a restored cluster get the backup's state at
// the same log position, as if they had been stopped together. A joining node gets its cluster's state.
public import Consensus
package import Primitives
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
///   - writesCheckpoint: false if the node will start with the state as ``RestoreSettings/seed``.
public func seedDataDirectory<D: Disk>(
    _ settings: RestoreSettings, with keyspace: Keyspace, at position: LogPosition, members: Configuration,
    diskNumber: UInt64, salt: UInt32, hasVote: Bool = true, writesCheckpoint: Bool = true, on disk: D,
    written: (Int) -> Void = { _ in }
) throws(RestoreError) {
    do {
        var directory = try DataDirectory(disk: disk, path: settings.dataDirectory)
        if let identity = directory.identity {
            throw RestoreError(
                "the data directory \(settings.dataDirectory) contains data of node "
                    + "\(identity.nodeName); use an empty one")
        }
        if try hasLostIdentity(directory, disk) {
            throw DataDirectoryError.unidentified(path: directory.path)
        }
        // Mark the node as unable to vote until everything is written, and write the identity file after the
        // state. An attempt interrupted before the identity file exists can be retried. A later interruption
        // is treated as a lost disk.
        var voterState = VoterState(disk: diskNumber, hasVote: false)
        try voterState.write(to: directory.path, on: disk)
        try disk.createDirectory(directory.checkpointDirectory)
        let store = CheckpointStore(disk: disk, directory: directory.checkpointDirectory)
        try store.removeAll()
        if writesCheckpoint {
            try store.write(
                keyspace, at: position, cluster: settings.cluster, members: members, written: written)
        }
        let identity = DirectoryIdentity(
            cluster: settings.cluster, node: settings.options.id, nodeName: settings.nodeName, group: .first,
            salt: salt)
        try directory.initialise(as: identity, limits: settings.logLimits)
        try DataDirectory.raiseLevel(to: keyspace.agreedLevel, in: directory.path, on: disk)
        var log = try WriteAheadLog(
            disk: disk, directory: directory.logDirectory, identity: identity, limits: settings.logLimits)
        try log.reset(to: position, hardState: HardState(term: position.term, commit: position.index))
        guard hasVote else { return }
        voterState.hasVote = true
        try voterState.write(to: directory.path, on: disk)
    } catch let error as RestoreError {
        throw error
    } catch {
        throw RestoreError("\(error)")
    }
}

extension CheckpointStore {
    /// Writes a whole checkpoint. `written` gets the number of bytes so far.
    package func write(
        _ keyspace: Keyspace, at position: LogPosition, cluster: ClusterID, members: Configuration,
        written: (Int) -> Void
    ) throws {
        var file: WAL.CheckpointWriter<D> = try write(position, from: .own)
        var source: Store.CheckpointWriter = Store.CheckpointWriter(
            keyspace, cluster: cluster, configuration: members.encode())
        var bytes: Int = 0
        while let chunk = source.next() {
            written(bytes)
            try file.append(chunk)
            bytes += chunk.count
        }
        _ = try file.finish()
    }
}
