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

extension NodeLoop {
    /// A backup has begun: changes are copied from now on, after those that were copied before the node
    /// started, if the log goes back so far.
    func beginChanges(after base: BackupBase, copied: LogIndex?) {
        guard keptChanges == nil else { return }
        var clock = ChangesClock(after: base.id, at: now)
        if let copied, copied != clock.last, copied <= node.replica.keyspace.appliedIndex {
            (clock.last, clock.link) = (copied, nil)
        }
        keptChanges = clock
    }

    /// Has the log read for what is not copied yet.
    func progressKeptChanges() {
        guard let next = keptChanges?.next, next <= now, var clock = keptChanges, let backups = backupClock
        else { return }
        // Without any full backup they are of no use.
        guard backups.base != nil else { return stopChanges() }
        defer { keptChanges = clock }
        let lag = node.replica.raft.isReady ? 0 : lagMilliseconds
        let target =
            clock.target ?? (
                node.replica.keyspace.appliedIndex, lag.map { WallTime(milliseconds: wall.milliseconds - $0) }
            )
        guard clock.last < target.index else {
            clock.next = now + backups.plan.changesInterval
            return
        }
        (clock.target, clock.next) = (target, .never)
        disk.deliver(.show(token: ChangesClock.token, clock.unread..<target.index.next))
    }

    /// Some of it was read.
    func takeChanges(_ entries: [Entry]) {
        guard var clock = keptChanges, let target = clock.target, let backups = backupClock else { return }
        guard let base = backups.base else { return stopChanges() }
        var entries = entries[...]
        if entries.first?.index != clock.unread {
            // What was gathered before the log was cut is still written.
            guard !clock.gathered.isEmpty else { return skipChanges(after: clock.last, "the log was cut") }
            entries = []
        }
        let wasCut = entries.isEmpty
        if clock.link == nil { clock.link = entries.popFirst().map { ChangesFile.Link($0) } }
        clock.gathered += entries
        clock.bytes += entries.reduce(0) { $0 + $1.payload.count + 32 }
        let isComplete = clock.unread > target.index
        guard isComplete || wasCut || clock.bytes >= ChangesClock.mostBytes, let link = clock.link,
            let last = clock.gathered.last
        else {
            clock.next = now
            keptChanges = clock
            return
        }
        // More entries may have the time of the last one.
        let lastTime = clock.gathered.reversed().lazy.compactMap(\.commandTime).first
        var until = WallTime(milliseconds: (lastTime ?? base.id.time).milliseconds - 1)
        if isComplete, let time = target.time { until = max(until, time) }
        let owner = backupOwner(backups)
        let origin = ChangesFile.Origin(
            writer: owner.writer, history: owner.history, base: base.id, previous: link)
        let name = owner.name(.changes(first: clock.last.next.rawValue, last: last.index.rawValue), at: wall)
        let copy = ChangesCopy(
            changes: ChangesFile(
                header: ChangesFile.Header(cluster: roster.cluster, until: until, origin: origin),
                entries: clock.gathered),
            name: name, plan: backups.plan, reserve: base.bytes + BackupBase.spareBytes, reports: mailbox)
        (clock.gathered, clock.bytes, clock.target) = ([], 0, nil)
        (clock.writingSince, clock.writingLink) = (name.time, ChangesFile.Link(last))
        clock.isUrgent = clock.isUrgent || !isComplete
        keptChanges = clock
        do throws(SystemError) {
            _ = try startThread(named: "backup copy", owning: copy) { $0.run() }
        } catch { takeKeptChanges(upTo: nil, "\(error)") }
    }

    /// They were copied, or why not: then they are read again.
    func takeKeptChanges(upTo last: LogIndex?, _ failure: String?) {
        guard var clock = keptChanges, let plan = backupClock?.plan else { return }
        backupClock?.changesFailure = failure.map { "the changes since could not be copied: \($0)" }
        if let failure { report(.warning("no changes in \(plan.place): \(failure)")) }
        if let last {
            (clock.last, clock.link) = (last, clock.writingLink)
        } else if clock.maySkip, let written = backupClock?.written, written.id.position.index > clock.last {
            return skipChanges(after: clock.last, "they could not be written")
        }
        clock.next = clock.isUrgent && last != nil ? now : now + plan.changesInterval
        (clock.writingSince, clock.isUrgent, clock.maySkip) = (nil, false, false)
        keptChanges = clock
    }

    /// Gives up the entries after `last`: only a full backup has their effects.
    private func skipChanges(after last: LogIndex, _ reason: String) {
        guard var backups = backupClock else { return }
        report(
            .warning(
                "the incremental files in \(backups.plan.place) have a gap after entry \(last), because "
                    + "\(reason): they continue after a full backup"))
        if let base = backups.base, base.id.position.index > last {
            keptChanges = ChangesClock(after: base.id, at: now)
            backups.changesFailure = nil
        } else {
            (keptChanges, backups.hasGap) = (nil, true)
            backups.changesFailure = "the changes since could not be copied: \(reason)"
            backups.due = min(backups.due, backups.dueSince.instant + backups.plan.changesInterval)
        }
        backupClock = backups
    }

    private func stopChanges() {
        keptChanges = nil
        backupClock?.changesFailure = nil
    }
}
