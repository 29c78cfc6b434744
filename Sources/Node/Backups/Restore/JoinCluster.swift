// Creates the data directory of a node that joins a running cluster. It starts from a backup, so only later
// entries need to be replicated.
import Consensus
public import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

/// Returns the idempotency key of this node's join request. It is stored in the data directory, which is
/// created if it is missing.
public func joiningKey(in directory: String) throws(StartError) -> String {
    let disk = PosixDisk()
    let path = directory + "/joining"
    do {
        try disk.createDirectory(directory)
        if let file = try? disk.open(path) {
            defer { disk.close(file) }
            var text = [UInt8](repeating: 0, count: 16)
            if try disk.read(file, at: 0, into: &text) == text.count {
                return String(decoding: text, as: UTF8.self)
            }
        }
        let key = hexadecimal(Entropy.seed(), digits: 16)
        let file = try disk.create(path)
        defer { disk.close(file) }
        try disk.write(Array(key.utf8), to: file, at: 0)
        try disk.sync(file)
        try disk.syncDirectory(directory)
        return key
    } catch {
        throw .failure("\(error)")
    }
}

/// Creates the data directory of a newly added member from a backup taken after it was added, and returns the
/// number of keys. Pass `hasVote: false` if the member may have lost an earlier disk.
public func joinCluster(
    _ configuration: NodeConfiguration, as id: UInt64, with backup: String, hasVote: Bool = true,
    progress: BackupProgressHandler
) throws(StartError) -> Int {
    let backup = try asStartError { try loadBackup(backup, progress) }
    let localID = NodeID(id)
    guard
        backup.keyspace.memberList.all.contains(where: { $0.id == localID && $0.name == configuration.name })
    else {
        throw .failure(
            "the cluster no longer has a member '\(configuration.name)' with ID \(localID)")
    }
    let settings = RestoreSettings(
        dataDirectory: configuration.dataDirectory, nodeName: configuration.name,
        cluster: backup.header.cluster, voters: [], options: Raft.Options(id: localID))
    do {
        try seedDataDirectory(
            settings, with: backup.keyspace, at: backup.position,
            members: try Configuration(decoding: backup.header.configuration),
            diskNumber: Entropy.seed(), salt: UInt32(truncatingIfNeeded: Entropy.seed()), hasVote: hasVote,
            on: PosixDisk()
        ) { progress("written", $0, nil) }
    } catch {
        throw .failure("\(error)")
    }
    return backup.summary.keys
}
