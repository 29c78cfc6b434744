import Consensus
import NodeSettings
import Platform
import Primitives
import Replication
import Security
import Storage
package import Store
import WAL

/// How a single backup file is moved to another time.
struct RestorePoint {
    let time: RestoreTime
    var assumesIdle: Bool = false
    var identities: [AgeIdentity] = []
}

/// One store's state, read from its backups.
package struct LoadedBackup {
    package var keyspace: Keyspace
    /// The header of the full backup.
    package let header: CheckpointHeader
    package var summary: BackupSummary
    /// Whether the state is restored as a namespace, not as a cluster's root group.
    var isNamespace = false
    /// Covers the locks that the store has granted after this state.
    var laterLocks: LockDelay = LockDelay()

    /// The last log entry that the backup includes.
    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }

    mutating func updateSummary() {
        summary.revision = keyspace.revision
        summary.time = keyspace.lastTime
        summary.keys = keyspace.count
    }

    /// Moves the state of the file at `path` to `point`, if one is given. The incremental files are in
    /// `changes`, or else beside the file. Up to `completeUntil`, no later changes exist.
    mutating func move(to point: RestorePoint?, from path: String, changes: String?, completeUntil: WallTime?)
        throws
    {
        let location: BackupLocation = BackupLocation(path)
        let directory: String = changes ?? location.directory
        guard let point else { return warnOfLaterFiles(than: location.name, in: directory) }
        let instant: WallTime = point.time.limit
        // The directory need not be readable for a time that the file alone restores.
        let adjacent: Result<AdjacentFiles, any Error> = Result {
            try AdjacentFiles(
                after: header, of: keyspace.backupHistory, named: location.name, in: directory,
                identities: point.identities)
        }
        let period: ClockPeriod = try (try? adjacent.get())?.period(of: point.time) ?? ClockPeriod()
        if period.indexes.lowerBound <= header.index.rawValue {
            guard period.indexes.contains(header.index.rawValue) else { return try rewindKeys(to: instant) }
            let timestamp: WallTime = period.timestamp(at: point.time)
            guard timestamp > summary.time else { return try rewindKeys(to: timestamp) }
            if let completeUntil, timestamp <= completeUntil { return }
        }
        let end: WallTime? = try asStartError {
            try adjacent.get().replay(on: &keyspace, to: point.time, assumesIdle: point.assumesIdle)
        }
        updateSummary()
        if let end { warnOfEnd(at: end) }
    }

    /// The summary of a restore, which also states the lock delay.
    var restoreSummary: BackupSummary {
        var result: BackupSummary = summary
        if let delays = laterLocks.summary(in: keyspace).text { result.warnings.append(delays) }
        return result
    }

    mutating func warnOfEnd(at time: WallTime) {
        summary.warnings.append(
            "the files end at \(max(time, keyspace.lastTime).rfc3339); any later writes are missing")
    }

    /// Adds a warning if `directory` has later files of the same history, or if they must be elsewhere.
    private mutating func warnOfLaterFiles(than own: BackupFileName?, in directory: String) {
        let tag: UInt64? = keyspace.backupHistory?.rawValue ?? own?.tag
        guard tag != nil || own != nil else { return }
        let names: [String] = (try? Files.list(directory)) ?? []
        let files: [BackupFileName] = names.compactMap { BackupFileName($0) }
        let later: [BackupFileName] = files.filter {
            // A backup from before the history had an ID is followed by files with another tag.
            let follows: Bool = keyspace.backupHistory == nil && own?.node == $0.node
            return ($0.tag == tag || follows) && $0.last > header.index.rawValue
        }
        if let newest = later.max(by: { $0.last < $1.last }) {
            summary.warnings.append(
                "this backup leaves out the later changes in its directory, up to \(newest.text): to include "
                    + "them, restore the directory, or add --at latest")
        } else if own != nil, files.count == 1, !names.contains(where: BackupMarker.isMarker) {
            summary.warnings.append(
                "this scheduled backup leaves out any changes after \(summary.time.rfc3339): to include "
                    + "them, restore the directory or bucket that it was written to")
        }
    }

    /// Writes the state to a new data directory, as the start of a new history. If it is passed on to
    /// `states`, its replica writes the checkpoint.
    mutating func seed(
        _ settings: RestoreSettings, keepingIn states: PromotedStates? = nil,
        _ progress: BackupProgressHandler
    ) throws(StartError) {
        keyspace.beginNewHistory()
        let members: Configuration = Configuration(voters: settings.voters)
        if states != nil, StandbyDirectory(path: settings.dataDirectory).isInitialized {
            // The replica may never open again, as after a move, and its final backup needs a checkpoint.
            return try asStartError {
                try CheckpointStore(disk: PosixDisk(), directory: "\(settings.dataDirectory)/checkpoints")
                    .write(keyspace, at: position, cluster: settings.cluster, members: members) {
                        progress("written", $0, nil)
                    }
            }
        }
        states?[settings.dataDirectory] = keyspace
        do throws(RestoreError) {
            try seedDataDirectory(
                settings, with: keyspace, at: position, members: members,
                diskNumber: Entropy.seed(), salt: UInt32(truncatingIfNeeded: Entropy.seed()),
                writesCheckpoint: states == nil, on: PosixDisk()
            ) { progress("written", $0, nil) }
        } catch {
            throw .failure(error.description)
        }
        try asStartError { try LockDelayFile.write(laterLocks, to: settings.dataDirectory) }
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
