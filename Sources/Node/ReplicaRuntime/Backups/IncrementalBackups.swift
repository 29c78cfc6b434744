// Incremental backups: the log entries between full backups, copied to the same destination. They allow a
// restore to any later time.
import Backups
import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Storage

/// Writes one incremental file.
struct IncrementalCopy: Sendable {
    let changes: IncrementalFile
    let name: BackupFileName
    let plan: ScheduledBackups
    /// The bytes to leave free for the next full backup. Retention deletes old files only after a full backup
    /// has succeeded.
    let reserve: Int
    let reports: Mailbox<ReplicaInput>
    var manifest: ManifestWriter = ManifestWriter()
    var shard: ShardStay?

    func run() {
        do {
            try write(to: try plan.open())
            reports.deliver(.incrementalBackup(upTo: LogIndex(name.last), failure: nil), for: shard)
        } catch { reports.deliver(.incrementalBackup(upTo: nil, failure: "\(error)"), for: shard) }
    }

    func write(to destination: any BackupDestination) throws {
        let bytes: [UInt8] = changes.encode()
        if let free = destination.freeBytes, free < bytes.count + reserve {
            throw BackupError(
                "no space left: \(free) bytes are free, but the incremental file needs \(bytes.count) "
                    + "bytes and the next full backup needs \(reserve) bytes")
        }
        try manifest.flush(to: destination)
        try destination.write(name.text, bytes: bytes)
    }
}

/// The progress of incremental backups since the last full backup.
struct IncrementalScheduler {
    /// The ID that marks log reads made for incremental backups. No client request uses this value.
    static let token = UInt64.max - 1
    /// An incremental file is written as soon as the gathered entries reach this many bytes.
    static let maxBytes = 8 << 20

    /// The last entry that has been backed up.
    var last: LogIndex
    /// The term and fingerprint of the entry `last`; nil until that entry has been read from the log.
    var link: IncrementalFile.PreviousEntry?
    /// When the next file is due; `.never` while one is in progress.
    var next: Instant
    /// The last log index to include in the next file, and the time at which it was known to be the commit
    /// index.
    var target: (index: LogIndex, time: WallTime?)?
    var gathered: [Entry] = []
    var bytes = 0
    /// The time in the name of the file that is being written.
    var writingSince: WallTime?
    /// The term and fingerprint of the last entry in the file that is being written.
    var writingLink: IncrementalFile.PreviousEntry?
    /// Whether the next file should be written immediately.
    var isUrgent = false
    /// Whether a full backup succeeded while incremental files could not be written. If so, the pending log
    /// entries may be skipped, because the destination may never have space for them.
    var maySkip = false

    /// Starts incremental backups after the full backup `base`.
    init(after base: BaseID, at now: Instant) {
        (last, next) = (base.position.index, now)
        link = IncrementalFile.PreviousEntry(term: base.position.term, fingerprint: nil)
    }

    /// The first entry that has not been read.
    var unread: LogIndex { link == nil ? last : (gathered.last?.index ?? last).next }

    /// Schedules an incremental file immediately, or right after the one in progress.
    mutating func expedite(at now: Instant) {
        if next == .never { isUrgent = true } else { next = now }
    }
}

extension IncrementalFile.PreviousEntry {
    init(_ entry: Entry) { self.init(term: entry.term, fingerprint: IncrementalFile.fingerprint(of: entry)) }
}
