// What is done with a backup's file where no cluster is needed.
import API
import Consensus
import NodeCore
import Platform
public import Primitives
import Store
import WAL

/// What a backup holds.
public struct BackupSummary: Sendable {
    /// Its length in bytes.
    public let bytes: Int
    /// The store's revision.
    public internal(set) var revision: Revision
    /// The time of the last change.
    public internal(set) var time: WallTime
    /// How many keys it has.
    public internal(set) var keys: Int
}

/// Hears how far the work with a backup is: what is done, with how many bytes, of how many if that is known.
public typealias BackupListener = (_ work: String, _ bytes: Int, _ total: Int?) -> Void

/// Reads a backup whole and compares all that its checksums and counts say.
public func verifyBackup(
    _ path: String, telling tell: BackupListener = { _, _, _ in }
) throws(StartError) -> BackupSummary { try load(path, tell).summary }

/// Makes the data folder of a member of a new cluster, which begins with what the backup holds: with the keys
/// as they were at `time` (RFC 3339), if that is not nil.
public func restoreBackup(
    _ path: String, into configuration: NodeConfiguration, at time: String? = nil,
    changes: String? = nil, telling tell: BackupListener = { _, _, _ in }
) throws(StartError) -> BackupSummary {
    let instant = time.flatMap { parseInstant(Array($0.utf8)) }
    if let time, instant == nil { throw .usage("--at \"\(time)\" is no time such as 2026-11-22T10:00:00Z") }
    let roster = try Roster(configuration)
    var backup = try load(path, tell)
    guard roster.members.count == 1 || backup.header.cluster != roster.cluster else {
        throw .usage(
            "the backup is of a cluster with this name and these members, and a node that still has data of "
                + "that one would take the new one for it: choose another --cluster-name, here and for "
                + "parley serve")
    }
    if let instant, instant > backup.summary.time {
        do { try backup.goOn(to: instant, from: path, in: changes) } catch let error as StartError {
            throw error
        } catch { throw .failure("\(error)") }
    } else if let instant {
        try backup.returnKeys(to: instant)
    }
    backup.keyspace.beginNewHistory(maxLevel: configuration.highestLevel)
    let settings = RestoreSettings(
        dataDirectory: configuration.dataDirectory, nodeName: configuration.name, cluster: roster.cluster,
        voters: roster.members.map(\.id), options: Raft.Options(id: roster.own))
    do throws(RestoreError) {
        try refound(
            settings, with: backup.keyspace,
            at: backup.position, members: Configuration(voters: settings.voters),
            diskNumber: Entropy.seed(), salt: UInt32(truncatingIfNeeded: Entropy.seed()), on: PosixDisk()
        ) { tell("written", $0, nil) }
    } catch {
        throw .failure(error.description)
    }
    return backup.summary
}

struct LoadedBackup {
    var keyspace: Keyspace
    let header: CheckpointHeader
    var summary: BackupSummary

    /// The last entry that it holds.
    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }

    mutating func returnKeys(to instant: WallTime) throws(StartError) {
        guard keyspace.revision(notAfter: instant) != Revision(1) || keyspace.revision == Revision(1) else {
            throw .failure("no key had been written by \(instant.rfc3339): the restore would have none")
        }
        guard keyspace.returnKeys(to: instant) else {
            throw .failure(
                "the history in the backup begins at \((keyspace.oldestTime ?? summary.time).rfc3339): take "
                    + "an earlier backup")
        }
        summary.keys = keyspace.count
    }
}

func load(_ path: String, _ tell: BackupListener) throws(StartError) -> LoadedBackup {
    do {
        let input = try BackupInput(path)
        var (reader, offset) = (Store.CheckpointReader(), 0)
        while true {
            tell("read", offset, input.size)
            let piece = try input.read(upTo: 1 << 20)
            if piece.isEmpty { break }
            try reader.receive(piece)
            offset += piece.count
        }
        let keyspace = try reader.finish()
        guard let header = reader.header else { throw CheckpointError.truncated }
        return LoadedBackup(
            keyspace: keyspace, header: header,
            summary: BackupSummary(
                bytes: offset, revision: header.revision, time: header.lastTime, keys: keyspace.count))
    } catch let error as CheckpointError {
        throw .failure("\(path) is no sound backup: \(words(error))")
    } catch  where (try? Files.list(path)) != nil {
        throw .failure("\(path) is a directory: name one of the .parley files in it")
    } catch {
        throw .failure("can't read the backup: \(error)")
    }
}

private func words(_ error: CheckpointError) -> String {
    switch error {
    case .notACheckpoint: "it does not begin as a backup does"
    case .unknownVersion(let version): "a later release made it (form \(version))"
    case .truncated: "its end is missing"
    case .corrupt(let offset, let reason): "the block at byte \(offset) is damaged (\(reason))"
    }
}
