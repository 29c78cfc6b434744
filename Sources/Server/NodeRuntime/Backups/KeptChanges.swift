// What changes between two backups: the entries of the log, copied to where the backups are. With them a
// backup can be brought to any later time.
import Consensus
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// The thread that writes one incremental file.
struct ChangesCopy: ~Copyable {
    let changes: ChangesFile
    let name: BackupFileName
    let plan: KeptBackups
    /// The space that is left free for the next full backup, without which retention could not free any.
    let reserve: Int
    let reports: Mailbox<NodeInput>

    consuming func run() {
        try? CurrentThread.lowerPriority()
        do {
            try write(to: try plan.open())
            reports.deliver(.keptChanges(upTo: LogIndex(name.last), failure: nil))
        } catch { reports.deliver(.keptChanges(upTo: nil, failure: "\(error)")) }
    }

    func write(to place: any BackupPlace) throws {
        var rest = changes.encode()[...]
        if let free = place.freeBytes, free < rest.count + reserve {
            throw BackupError(
                "no space left: \(free) bytes are free, the changes need \(rest.count) and the next full "
                    + "backup \(reserve)")
        }
        try place.write(name.text) {
            defer { rest = rest.dropFirst(512 << 10) }
            return rest.isEmpty ? nil : Array(rest.prefix(512 << 10))
        }
    }
}

/// How far the node is with the changes since its last backup.
struct ChangesClock {
    /// What is read of the log at a time has this token, which no request has.
    static let token = UInt64.max - 1
    /// So many bytes of entries are gathered for one file.
    static let mostBytes = 8 << 20

    /// The last entry that the backups have.
    var last: LogIndex
    /// Describes that entry; nil until it was read from the log.
    var link: ChangesFile.Link?
    /// When the next ones are copied; never while some are.
    var next: Instant
    /// The entries for the next file end here, and were all that was committed at that time.
    var target: (index: LogIndex, time: WallTime?)?
    var gathered: [Entry] = []
    var bytes = 0
    /// The time in the name of the file that is being written.
    var writingSince: WallTime?
    /// Describes the last entry of that file.
    var writingLink: ChangesFile.Link?
    /// Whether the next file follows at once.
    var isUrgent = false
    /// Whether a full backup has succeeded while incremental files failed: they may never fit.
    var maySkip = false

    /// Continues after a full backup.
    init(after base: BaseID, at now: Instant) {
        (last, next) = (base.position.index, now)
        link = ChangesFile.Link(term: base.position.term, fingerprint: nil)
    }

    /// The first entry that has not been read.
    var unread: LogIndex { link == nil ? last : (gathered.last?.index ?? last).next }

    /// The next snapshot will cut what the log holds now, which under load is sooner than the next copy.
    mutating func logWasCut(at now: Instant) {
        if next == .never { isUrgent = true } else { next = now }
    }
}

extension ChangesFile.Link {
    init(_ entry: Entry) { self.init(term: entry.term, fingerprint: ChangesFile.fingerprint(of: entry)) }
}
