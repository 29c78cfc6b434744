// Offline operations on a backup file: verification and restore.
import API
import BackupStorage
import Consensus
import DiskIO
import NodeCore
public import NodeSettings
import Platform
public import Primitives
import Store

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
    /// The other namespaces that were verified or restored, and the number of keys in each.
    public internal(set) var namespaces: [(name: String, keys: Int)] = []
    /// The namespaces that the backup lists, but whose data is in other files.
    public internal(set) var absentNamespaces: [String] = []
    /// What the result leaves out, or may leave out.
    public internal(set) var warnings: [String] = []
}

/// Receives progress: the phase, the bytes processed, and the total if it is known.
public typealias BackupProgressHandler = (_ work: String, _ bytes: Int, _ total: Int?) -> Void

/// Reads a whole backup and verifies its checksums and counts.
public func verifyBackup(
    _ path: String, progress: BackupProgressHandler = { _, _, _ in }
) throws(StartError) -> BackupSummary {
    var reader = try BackupReader(path)
    var root = try reader.first(progress)
    root.warnOfLaterFiles(beside: path)
    var summary = root.summary
    summary.absentNamespaces = root.keyspace.namespaces().filter(\.isReady).map(\.name)
    while let (name, backup) = try reader.next(progress) {
        summary.namespaces.append((name, backup.summary.keys))
        summary.absentNamespaces.removeAll { $0 == name }
    }
    return summary
}

/// Creates the data directory of a member of a new cluster from a backup. If `time` (RFC 3339) is given, the
/// keys are restored as of that time. `assumesIdle` accepts incremental files that end before it.
public func restoreBackup(
    _ path: String, into configuration: NodeConfiguration, at time: String? = nil,
    changes: String? = nil, assumesIdle: Bool = false,
    namespaces choices: NamespaceBackups = NamespaceBackups(),
    progress: BackupProgressHandler = { _, _, _ in }
) throws(StartError) -> BackupSummary {
    let instant = time.flatMap { parseTimestamp(Array($0.utf8)) }
    if let time, instant == nil {
        throw .usage("--at \"\(time)\" is not a time such as 2026-11-22T10:00:00Z")
    }
    let memberList = try MemberList(configuration)
    var reader = try BackupReader(path)
    var backup = try reader.first(progress)
    guard memberList.members.count == 1 || backup.header.cluster != memberList.cluster else {
        throw .usage(
            "the backup is from a cluster with the same name and members, so a node with old data "
                + "would mistake the new cluster for the old one: choose another --cluster-name, here and "
                + "for parley serve")
    }
    let point = instant.map { RestorePoint(time: $0, assumesIdle: assumesIdle) }
    try backup.move(to: point, from: path, changes: changes, completeUntil: reader.archivedAt)
    var namespaces = try NamespaceRestore(&backup, choices, configuration, memberList)
    let hasNamespaces = !namespaces.names.isEmpty
    if hasNamespaces { try namespaces.checkDirectory() }
    var summary = backup.summary
    func restore(_ name: String, _ part: consuming LoadedBackup, file: String, until: WallTime?)
        throws(StartError)
    {
        part.isNamespace = true
        do throws(StartError) {
            try part.move(
                to: point, from: file, changes: changes.map { "\($0)/ns-\(name)" }, completeUntil: until)
        } catch { throw .failure("namespace \(name): \(error.message)") }
        summary.namespaces.append((name, part.summary.keys))
        summary.warnings += part.summary.warnings.map { "namespace \(name): \($0)" }
        try namespaces.restore(name, from: part, progress)
    }
    do throws(StartError) {
        for (name, file) in choices.files.sorted(by: { $0.key < $1.key }) where namespaces.needs(name) {
            try restore(name, try loadBackup(file, progress), file: file, until: nil)
        }
        while let (name, part) = try reader.next(progress) {
            if namespaces.needs(name) { try restore(name, part, file: path, until: reader.archivedAt) }
        }
        try namespaces.checkComplete()
        // The root replica comes last, so that a node never starts from half a restore.
        let settings = RestoreSettings(
            configuration, cluster: memberList.cluster, localID: memberList.localID,
            voters: memberList.members.map(\.id))
        try backup.seed(settings, maxLevel: configuration.maxFormatLevel, progress)
    } catch {
        if hasNamespaces { namespaces.discard() }
        throw error
    }
    return summary
}

/// The target of a point-in-time restore.
struct RestorePoint {
    let time: WallTime
    let assumesIdle: Bool
}

struct LoadedBackup {
    var keyspace: Keyspace
    let header: CheckpointHeader
    var summary: BackupSummary
    /// Whether the state is restored as a namespace, not as a cluster's root group.
    var isNamespace = false

    /// The last log entry that the backup includes.
    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }

    /// Moves the state to `point`, if one is given. Up to `completeUntil`, no later changes exist.
    mutating func move(
        to point: RestorePoint?, from path: String, changes: String?, completeUntil: WallTime?
    ) throws(StartError) {
        guard let point else { return warnOfLaterFiles(beside: path) }
        let instant = point.time
        guard instant > summary.time else { return try rewindKeys(to: instant) }
        if let completeUntil, instant <= completeUntil { return }
        do { try rollForward(to: instant, from: path, in: changes, assumesIdle: point.assumesIdle) } catch {
            throw error as? StartError ?? .failure("\(error)")
        }
    }

    /// Adds a warning if the backup's directory has later files of the same history.
    mutating func warnOfLaterFiles(beside path: String) {
        let location: BackupLocation = BackupLocation(path)
        guard let tag: UInt64 = keyspace.historyID?.rawValue ?? location.name?.tag else { return }
        let names: [String] = (try? Files.list(location.directory)) ?? []
        let later: [BackupFileName] = names.compactMap { BackupFileName($0) }.filter {
            $0.tag == tag && $0.last > header.index.rawValue
        }
        guard let newest = later.max(by: { $0.last < $1.last }) else { return }
        let remedy: String =
            newest.isFull ? "restore that backup" : "restore with --at TIME, which replays incremental files"
        summary.warnings.append(
            "this backup leaves out the later changes in its directory, up to \(newest.text): to include "
                + "them, \(remedy)")
    }

    /// Writes the state to a new data directory, as the start of a new history.
    mutating func seed(
        _ settings: RestoreSettings, maxLevel: FormatLevel, _ progress: BackupProgressHandler
    ) throws(StartError) {
        keyspace.beginNewHistory(maxLevel: maxLevel)
        do throws(RestoreError) {
            try seedDataDirectory(
                settings, with: keyspace, at: position, members: Configuration(voters: settings.voters),
                diskNumber: Entropy.seed(), salt: UInt32(truncatingIfNeeded: Entropy.seed()), on: PosixDisk()
            ) { progress("written", $0, nil) }
        } catch {
            throw .failure(error.description)
        }
    }

    private mutating func rewindKeys(to instant: WallTime) throws(StartError) {
        // An empty store is a likely mistake only if it is the cluster's only one.
        let isAlone = keyspace.lastGroupID == .first && !isNamespace
        guard
            !isAlone || keyspace.revision(notAfter: instant) != Revision(1)
                || keyspace.revision == Revision(1)
        else {
            throw .failure(
                "no key had been written by \(instant.rfc3339): the restored cluster would be empty")
        }
        guard keyspace.revertKeys(to: instant) else {
            throw .failure(
                "the revision history in the backup begins at "
                    + "\((keyspace.oldestTime ?? summary.time).rfc3339): use an earlier backup")
        }
        summary.keys = keyspace.count
        guard instant < summary.time else { return }
        summary.warnings.append(
            "only keys were rolled back; everything else, such as queues and the list of namespaces, is "
                + "as of \(summary.time.rfc3339). To roll back all state, use an earlier backup")
    }
}

/// Reads a file that holds one store's snapshot.
func loadBackup(_ path: String, _ progress: BackupProgressHandler) throws(StartError) -> LoadedBackup {
    var reader = try BackupReader(path)
    guard reader.archivedAt == nil else {
        throw .usage("\(path) is an archive of several namespaces: extract one with tar")
    }
    return try reader.first(progress)
}
