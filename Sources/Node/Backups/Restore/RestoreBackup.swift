// Offline operations on a backup file: verification and restore.
package import NodeSettings
import Platform
public import Primitives
import Security
import Storage
import Store

/// A summary of a backup's contents.
public struct BackupSummary: Sendable {
    /// Its length in bytes.
    public let bytes: Int
    /// The store's revision.
    public internal(set) var revision: Revision
    /// The time of the last change.
    public internal(set) var time: WallTime
    /// When an archive was taken; nil for a single store's file.
    var archivedAt: WallTime?
    /// The last time at which the backup is known to have been current.
    package var completeUntil: WallTime { archivedAt ?? time }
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

/// The options of `parley restore`. They must be the same on all nodes.
package struct RestoreOptions: Sendable {
    /// Nil restores a file as it is, and a location to its latest state.
    package var time: RestoreTime?
    /// The directory with the incremental files that follow a single file.
    package var changes: String?
    /// Whether files that end before ``time`` mean that nothing was written after them.
    package var assumesIdle: Bool = false
    package var namespaces: NamespaceBackups = NamespaceBackups()
    /// The files with the keys of encrypted backups.
    package var identityFiles: [String] = []
    /// The memory limit of every member.
    package var memoryLimit: Int?

    package init() {}
}

extension BackupSummary {
    mutating func add(_ part: BackupSummary, named name: String) {
        namespaces.append((name, part.keys))
        warnings += part.warnings.map { "namespace \(name): \($0)" }
    }
}

/// Reads a whole backup and verifies its checksums and counts.
package func verifyBackup(
    _ path: String, identityFiles: [String], progress: @escaping BackupProgressHandler
) throws(StartError) -> BackupSummary {
    try asStartError {
        var reader: BackupReader = try openBackup(path, try readIdentities(from: identityFiles), progress)
        var root: LoadedBackup = try reader.load()
        try root.move(to: nil, from: path, changes: nil, completeUntil: nil)
        var summary: BackupSummary = root.summary
        summary.archivedAt = reader.archivedAt
        summary.absentNamespaces = root.keyspace.namespaces().filter(\.isReady).map(\.name)
        while let name = reader.nextPart?.name {
            var part: LoadedBackup = try reader.load()
            try part.move(to: nil, from: path, changes: directory(of: name, beside: path), completeUntil: nil)
            summary.add(part.summary, named: name)
            summary.absentNamespaces.removeAll { $0 == name }
        }
        return summary
    }
}

/// Creates the data directory of a member of a new cluster from a backup file.
package func restoreBackup(
    _ path: String, into configuration: NodeConfiguration, _ options: RestoreOptions,
    progress: @escaping BackupProgressHandler
) throws(StartError) -> BackupSummary {
    try asStartError {
        let memberList: MemberList = try MemberList(configuration)
        let identities: [AgeIdentity] = try readIdentities(from: options.identityFiles)
        let point: RestorePoint? = options.time.map {
            RestorePoint(time: $0, assumesIdle: options.assumesIdle, identities: identities)
        }
        return try RestoreMarker.protect(configuration) {
            var reader: BackupReader = try openBackup(path, identities, progress)
            var root: LoadedBackup = try reader.load()
            try root.move(to: point, from: path, changes: options.changes, completeUntil: reader.archivedAt)
            try root.keepRevocations(
                beside: path, changes: options.changes, identities: identities, for: memberList)
            var namespaces: NamespaceRestore = try NamespaceRestore(&root, options, configuration, memberList)
            try namespaces.place(&root)
            var summary: BackupSummary = root.restoreSummary
            try namespaces.restoreFiles(options, to: point, identities, into: &summary, progress)
            while let name = reader.nextPart?.name {
                var part: LoadedBackup = try reader.load()
                guard namespaces.needs(name) else { continue }
                let changes: String? = options.changes.map { "\($0)/ns-\(name)" }
                try part.move(
                    namespace: name, to: point, from: path,
                    changes: changes ?? directory(of: name, beside: path), completeUntil: reader.archivedAt)
                summary.add(part.restoreSummary, named: name)
                namespaces.complete(name, bytes: try namespaces.write(name, from: part, progress))
            }
            try namespaces.finish(root: &root, progress)
            return summary
        }
    }
}

extension NamespaceRestore {
    /// Restores the namespaces for which the operator has named files.
    mutating func restoreFiles(
        _ options: RestoreOptions, to point: RestorePoint?, _ identities: [AgeIdentity],
        into summary: inout BackupSummary, _ progress: BackupProgressHandler
    ) throws {
        for (name, file) in options.namespaces.files.sorted(by: { $0.key < $1.key }) where needs(name) {
            var part: LoadedBackup = try loadBackup(file, identities: identities, progress)
            let changes: String? = options.changes.map { "\($0)/ns-\(name)" }
            try part.move(namespace: name, to: point, from: file, changes: changes, completeUntil: nil)
            summary.add(part.restoreSummary, named: name)
            complete(name, bytes: try write(name, from: part, progress))
        }
    }
}

extension LoadedBackup {
    fileprivate mutating func move(
        namespace name: String, to point: RestorePoint?, from path: String, changes: String?,
        completeUntil: WallTime?
    ) throws(StartError) {
        isNamespace = true
        do { try move(to: point, from: path, changes: changes, completeUntil: completeUntil) } catch {
            throw .failure("namespace \(name): \((error as? StartError)?.message ?? "\(error)")")
        }
    }
}

/// Returns the directory of a namespace's scheduled backups, if an archive lies in their location.
func directory(of namespace: String, beside archive: String) -> String? {
    let path: String = "\(BackupLocation(archive).directory)/ns-\(namespace)"
    return (try? Files.list(path)) == nil ? nil : path
}

private func openBackup(
    _ path: String, _ identities: [AgeIdentity], _ progress: @escaping BackupProgressHandler
)
    throws(BackupReadError) -> BackupReader
{
    let stream: BackupStream = try BackupStream(path: path, identities: identities)
    stream.progress = { [size = stream.size] bytes in
        progress("read", bytes, size)
        return true
    }
    return try BackupReader(stream)
}

/// Reads a file that holds one store's snapshot.
func loadBackup(_ path: String, identities: [AgeIdentity] = [], _ progress: BackupProgressHandler) throws
    -> LoadedBackup
{
    try withoutActuallyEscaping(progress) { progress in
        var reader: BackupReader = try openBackup(path, identities, progress)
        guard reader.archivedAt == nil else {
            throw StartError.usage("\(path) is an archive of several namespaces: extract one with tar")
        }
        return try reader.load()
    }
}
