// Offline operations on a backup file: verification and restore.
import API
import Consensus
import NodeCore
import Platform
public import Primitives
import Store
import WAL

/// A summary of a backup's contents.
public struct BackupSummary: Sendable {
    /// Its length in bytes.
    public let bytes: Int
    /// The store's revision.
    public internal(set) var revision: Revision
    /// The time of the last change.
    public internal(set) var time: WallTime
    /// The number of keys.
    public internal(set) var keys: Int
}

/// Receives progress: the phase, the bytes processed, and the total if it is known.
public typealias BackupProgressHandler = (_ work: String, _ bytes: Int, _ total: Int?) -> Void

/// Reads a whole backup and verifies its checksums and counts.
public func verifyBackup(
    _ path: String, progress: BackupProgressHandler = { _, _, _ in }
) throws(StartError) -> BackupSummary { try loadBackup(path, progress).summary }

/// Creates the data directory of a member of a new cluster from a backup. If `time` (RFC 3339) is given, the
/// keys are restored as of that time.
public func restoreBackup(
    _ path: String, into configuration: NodeConfiguration, at time: String? = nil,
    changes: String? = nil, progress: BackupProgressHandler = { _, _, _ in }
) throws(StartError) -> BackupSummary {
    let instant = time.flatMap { parseTimestamp(Array($0.utf8)) }
    if let time, instant == nil {
        throw .usage("--at \"\(time)\" is not a time such as 2026-11-22T10:00:00Z")
    }
    let memberList = try MemberList(configuration)
    var backup = try loadBackup(path, progress)
    guard memberList.members.count == 1 || backup.header.cluster != memberList.cluster else {
        throw .usage(
            "the backup is from a cluster with the same name and members, so a node with old data "
                + "would mistake the new cluster for the old one: choose another --cluster-name, here and "
                + "for parley serve")
    }
    if let instant, instant > backup.summary.time {
        do { try backup.rollForward(to: instant, from: path, in: changes) } catch let error as StartError {
            throw error
        } catch { throw .failure("\(error)") }
    } else if let instant {
        try backup.rewindKeys(to: instant)
    }
    backup.keyspace.beginNewHistory(maxLevel: configuration.maxFormatLevel)
    let settings = RestoreSettings(
        dataDirectory: configuration.dataDirectory, nodeName: configuration.name, cluster: memberList.cluster,
        voters: memberList.members.map(\.id), options: Raft.Options(id: memberList.localID))
    do throws(RestoreError) {
        try seedDataDirectory(
            settings, with: backup.keyspace,
            at: backup.position, members: Configuration(voters: settings.voters),
            diskNumber: Entropy.seed(), salt: UInt32(truncatingIfNeeded: Entropy.seed()), on: PosixDisk()
        ) { progress("written", $0, nil) }
    } catch {
        throw .failure(error.description)
    }
    return backup.summary
}

struct LoadedBackup {
    var keyspace: Keyspace
    let header: CheckpointHeader
    var summary: BackupSummary

    /// The last log entry that the backup includes.
    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }

    mutating func rewindKeys(to instant: WallTime) throws(StartError) {
        guard keyspace.revision(notAfter: instant) != Revision(1) || keyspace.revision == Revision(1) else {
            throw .failure(
                "no key had been written by \(instant.rfc3339): the restored cluster would be empty")
        }
        guard keyspace.revertKeys(to: instant) else {
            throw .failure(
                "the revision history in the backup begins at "
                    + "\((keyspace.oldestTime ?? summary.time).rfc3339): use an earlier backup")
        }
        summary.keys = keyspace.count
    }
}

func loadBackup(_ path: String, _ progress: BackupProgressHandler) throws(StartError) -> LoadedBackup {
    do {
        let input = try BackupInput(path)
        var (reader, offset) = (Store.CheckpointReader(), 0)
        while true {
            progress("read", offset, input.size)
            let chunk = try input.read(upTo: 1 << 20)
            if chunk.isEmpty { break }
            try reader.receive(chunk)
            offset += chunk.count
        }
        let keyspace = try reader.finish()
        guard let header = reader.header else { throw CheckpointError.truncated }
        return LoadedBackup(
            keyspace: keyspace, header: header,
            summary: BackupSummary(
                bytes: offset, revision: header.revision, time: header.lastTime, keys: keyspace.count))
    } catch let error as CheckpointError {
        throw .failure("\(path) is not a valid backup: \(describe(error))")
    } catch  where (try? Files.list(path)) != nil {
        throw .failure("\(path) is a directory: name one of the .parley files in it")
    } catch {
        throw .failure("can't read the backup: \(error)")
    }
}

private func describe(_ error: CheckpointError) -> String {
    switch error {
    case .notACheckpoint: "it has no backup header"
    case .unknownVersion(let version): "it was written by a later release (format \(version))"
    case .truncated: "it is truncated"
    case .corrupt(let offset, let reason): "the block at byte \(offset) is damaged (\(reason))"
    }
}
