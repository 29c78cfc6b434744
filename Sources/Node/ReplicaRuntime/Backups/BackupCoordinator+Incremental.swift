// Copies the log entries between the full backups.
import Backups
import Consensus
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

extension BackupCoordinator {
    /// Starts incremental backups when a full backup begins. They continue the destination's files as far as
    /// the log allows, so that a restart or a move leaves no gap.
    func beginIncremental(after base: BackupBase, continuing coverage: BackupCoverage?) {
        guard incremental == nil else { return }
        var clock = IncrementalScheduler(after: base.id, at: now)
        let logBase: LogIndex = store.logBase
        // The group that a shard has just left may still be writing the entries before its arrival.
        if store.stay == nil || !store.isNew, let last = coverage?.gap(before: logBase) {
            reportGap(after: last, "the log was compacted")
        }
        if let start = coverage?.resumeIndex(logBase: logBase) {
            rewind(&clock, to: start)
        } else if store.stay != nil {
            // The files of a shard's earlier group may not be listed, or not be written yet.
            rewind(&clock, to: logBase)
        }
        incremental = clock
    }

    /// Continues a carried shard's files at once. Its journal would overflow while its full backup waits for
    /// those of the other shards.
    func resumeIncremental(_ full: inout BackupScheduler, in coverage: BackupCoverage) {
        guard store.stay != nil, full.base == nil, let id = coverage.newestFull.flatMap({ BaseID($0) })
        else { return }
        let current: BackupBase = BackupBase(
            id: BaseID(of: core.keyspace), bytes: core.keyspace.checkpointBytes)
        full.base = BackupBase(id: id, bytes: current.bytes)
        lag.record(.began(current, coverage, isFirst: false))
        beginIncremental(after: current, continuing: coverage)
    }

    /// Continues after an earlier entry, if the log still has it.
    private func rewind(_ clock: inout IncrementalScheduler, to start: LogIndex) {
        guard start < clock.last, start >= store.logBase, let term = store.term(at: start) else { return }
        clock.last = start
        clock.link = start > store.logBase ? nil : IncrementalFile.PreviousEntry(term: term, fingerprint: nil)
    }

    /// Starts reading the log entries that have not been copied yet.
    func advanceIncremental() {
        guard let next = incremental?.next, next <= now, let range = planRead() else { return }
        if let entries = store.read(range) { appendEntries(entries) }
    }

    private func planRead() -> Range<LogIndex>? {
        guard var clock = incremental, let full = schedule else { return nil }
        // Incremental files can only be restored on top of a full backup, so stop if there is none.
        guard full.base != nil else {
            stopIncremental()
            return nil
        }
        defer { incremental = clock }
        guard mayWrite else {
            clock.next = store.wakeTime(after: .seconds(1))
            return nil
        }
        if clock.target == nil, let start = lostAfter.take() { rewind(&clock, to: start) }
        let target = clock.target ?? (store.appliedIndex, completeUntil)
        guard clock.last < target.index else {
            store.release(upTo: clock.last)
            clock.next = store.wakeTime(after: full.plan.incrementalInterval)
            return nil
        }
        // What is gathered must be written first, because it takes the room of the next entries.
        if clock.gathered.isEmpty, store.isPending(clock.unread) {
            store.release(upTo: clock.last)
            clock.next = store.wakeTime(after: Self.pollInterval)
            return nil
        }
        (clock.target, clock.next) = (target, .never)
        return clock.unread..<target.index.next
    }

    /// Handles a batch of entries read from the log.
    func appendEntries(_ entries: [Entry]) {
        guard var clock = incremental, let target = clock.target, let full = schedule else { return }
        guard let base = full.base else { return stopIncremental() }
        var entries = entries[...]
        if entries.first?.index != clock.unread {
            // The next entry is pending, or the log was compacted past it. Write the entries gathered so far,
            // or skip ahead if there are none.
            guard !clock.gathered.isEmpty else {
                return skipIncremental(after: clock.last, "the log was compacted")
            }
            entries = []
        }
        let wasCut = entries.isEmpty
        if clock.link == nil { clock.link = entries.popFirst().map { IncrementalFile.PreviousEntry($0) } }
        clock.gathered += entries
        clock.bytes += entries.reduce(0) { $0 + $1.payload.count + 32 }
        let isComplete = clock.unread > target.index
        guard isComplete || wasCut || clock.bytes >= IncrementalScheduler.maxBytes, let link = clock.link,
            let last = clock.gathered.last
        else {
            clock.next = now
            incremental = clock
            return
        }
        // The file is complete only up to 1 ms before its last entry's timestamp, because later entries may
        // have the same timestamp.
        let lastTime = clock.gathered.reversed().lazy.compactMap(\.commandTime).first
        var until = WallTime(milliseconds: (lastTime ?? base.id.time).milliseconds - 1)
        if isComplete, let time = target.time { until = max(until, time) }
        let owner = owner(full)
        let origin = IncrementalFile.Origin(
            writer: owner.writer, history: owner.history, base: base.id, previous: link)
        let name = owner.name(
            .changes(first: clock.last.next.rawValue, last: last.index.rawValue), at: wall,
            in: core.keyspace.logChain)
        let copy = IncrementalCopy(
            changes: IncrementalFile(
                header: IncrementalFile.Header(cluster: store.cluster, until: until, origin: origin),
                entries: clock.gathered),
            name: name, plan: full.plan, reserve: base.bytes + BackupBase.spareBytes, reports: mailbox,
            manifest: manifest, shard: store.stay)
        (clock.gathered, clock.bytes, clock.target) = ([], 0, nil)
        (clock.writingSince, clock.writingLink) = (name.time, IncrementalFile.PreviousEntry(last))
        clock.isUrgent = clock.isUrgent || !isComplete
        incremental = clock
        updateManifest()
        manifest.recordLocks(of: store.state)
        uploads.run { copy.run() }
    }

    /// Handles the result of writing an incremental file. After a failure its entries are read again.
    func recordIncremental(upTo last: LogIndex?, _ failure: String?) {
        guard var clock = incremental, let plan = schedule?.plan else { return }
        schedule?.incrementalFailure = failure.map { "the incremental backup failed: \($0)" }
        if let failure { report(.warning("incremental backup to \(plan.destination) failed: \(failure)")) }
        if let last {
            lag.recordIncremental(after: clock.last, upTo: last)
            (clock.last, clock.link) = (last, clock.writingLink)
            store.release(upTo: last)
        } else if clock.maySkip, let written = schedule?.written, written.id.position.index > clock.last {
            return skipIncremental(after: clock.last, "the incremental files could not be written")
        }
        clock.next = clock.isUrgent && last != nil ? now : store.wakeTime(after: plan.incrementalInterval)
        (clock.writingSince, clock.isUrgent, clock.maySkip) = (nil, false, false)
        incremental = clock
    }

    /// Leaves the log entries after `last` out of the incremental files. Only a full backup will contain
    /// their effects.
    private func skipIncremental(after last: LogIndex, _ reason: String) {
        guard var full = schedule else { return }
        reportGap(after: last, reason)
        if let base = full.base, base.id.position.index > last {
            incremental = IncrementalScheduler(after: base.id, at: now)
            full.incrementalFailure = nil
        } else {
            (incremental, full.hasGap) = (nil, true)
            full.incrementalFailure = "the incremental backup failed: \(reason)"
            full.due = min(full.due, full.dueSince.instant + full.plan.incrementalInterval)
        }
        schedule = full
    }

    private func reportGap(after last: LogIndex, _ reason: String) {
        guard let destination = schedule?.plan.destination else { return }
        report(
            .warning(
                "the incremental files in \(destination) have a gap after log entry \(last), "
                    + "because \(reason); incremental backups continue after a full backup"))
    }

    private func stopIncremental() {
        incremental = nil
        schedule?.incrementalFailure = nil
    }
}
