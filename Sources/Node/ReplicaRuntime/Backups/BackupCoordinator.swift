package import BackupStorage
import Consensus
package import Diagnostics
import NodeCore
import NodeSettings
package import NodeStorage
import Platform
import Primitives
import Replication
package import Store
import Workers

/// Schedules the node's own backups (`--backup-to`): a full one at each interval, and incremental files in
/// between.
package final class BackupCoordinator: LoopComponent {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let mailbox: Mailbox<ReplicaInput>
    private let diskQueue: WorkQueue<LogCommand>
    private let backupQueue: WorkQueue<BackupCommand>
    private let uploads: WorkerPool
    /// Returns why this node's state may be out of date; nil if it is up to date.
    private let reasonNotCurrent: () -> String?
    /// The schedule of full backups; nil if they are off.
    package private(set) var schedule: BackupScheduler?
    /// The progress of incremental backups; nil until a full backup has started.
    private var incremental: IncrementalScheduler?
    /// Nil if scheduled backups are off.
    package let lag: BackupLagMonitor?
    /// Whether the first backup still waits for the replica to catch up, and for the history ID that tags it.
    private var awaitsHistory: Bool = true
    /// When the root replica next writes the node's marker.
    private var nextMarker: Instant = .zero
    private var wasRemoved: Bool = false
    private let clockSteps: ClockStepRecorder
    private let manifest: ManifestWriter = ManifestWriter()
    private var auditor: BackupAuditor = BackupAuditor()
    /// The entry after which the incremental files must be written again, because some have vanished.
    private var lostAfter: LogIndex?
    /// The other histories in the directory at the last audit.
    private var seenHistories: [HistoryID] = []
    /// What the catalogue says about this store; nil until the root group has a history ID.
    package var description: StoreDescription?

    init(
        services: RequestServices, mailbox: Mailbox<ReplicaInput>, diskQueue: WorkQueue<LogCommand>,
        backupQueue: WorkQueue<BackupCommand>, writer: UInt64, uploads: WorkerPool,
        reasonNotCurrent: @escaping () -> String?
    ) {
        environment = services.environment
        core = services.core
        clockSteps = ClockStepRecorder(services: services)
        self.mailbox = mailbox
        self.diskQueue = diskQueue
        self.backupQueue = backupQueue
        self.uploads = uploads
        self.reasonNotCurrent = reasonNotCurrent
        lag = services.environment.configuration.scheduledBackups.map {
            BackupLagMonitor(services: services, plan: $0, uploads: uploads)
        }
        // After a restart, back up immediately, before compaction drops log entries that are not backed up
        // yet. A new group first commits its history ID (its random identity).
        let delay: Instant.TimeAmount = core.keyspace.historyID == nil ? .seconds(10) : .zero
        schedule = environment.configuration.scheduledBackups.map {
            BackupScheduler(plan: $0, next: environment.startedAt + min($0.interval, delay))
        }
        schedule?.writer = writer
    }

    package func register(with scheduler: TurnScheduler) {
        guard schedule != nil else { return }
        clockSteps.register(with: scheduler)
        lag?.register(with: scheduler)
        scheduler.addDeadline { [self] in min(schedule?.next ?? .never, incremental?.next ?? .never) }
        scheduler.on(.timers) { [self] in
            if core.isRemoved, !wasRemoved {
                wasRemoved = true
                flush()
            }
            if awaitsHistory, core.keyspace.historyID != nil, core.currentAsOf != nil {
                awaitsHistory = false
                schedule?.skipInitialDelay(at: now)
            }
            advanceFullBackup()
            advanceIncremental()
        }
    }

    package var stats: [any DiagnosticCheck] {
        let checks: [(any DiagnosticCheck)?] = [
            schedule?.stats(since: environment.startedAt, at: now, lag: lag?.age ?? .zero), sharedLocation,
        ]
        return checks.compactMap { $0 }
    }

    /// Under load, the next compaction could drop entries before they are due to be backed up.
    func logWasTruncated() { flush() }

    /// The last entry in the incremental backups; nil if there are none.
    var copiedIndex: LogIndex? { incremental?.last }

    /// Starts the next incremental file without waiting for its interval.
    package func flush() { incremental?.expedite(at: now) }

    /// Makes the files confirm the present time, because a restore waits for them.
    package func confirmNow() {
        flush()
        recordClaim()
        nextMarker = .zero
        if schedule?.written != nil { schedule?.next = .zero }
    }

    /// The input of the replica's final backup.
    package func source(with locks: LockDelay) -> BackupSource {
        let isIntact: Bool = schedule.map { $0.written != nil && !$0.isCopying && $0.failure == nil } ?? false
        var source: BackupSource = BackupSource(
            namespace: configuration.namespace, history: core.keyspace.historyID,
            committed: core.keyspace.appliedIndex,
            completeUntil: currentAsOf ?? WallTime(milliseconds: 0),
            copied: isIntact ? incremental?.last : nil, lag: lag?.age)
        source.manifest = currentManifest
        source.manifest?.lockDelay = locks
        return source
    }

    /// The last time at which the replica is known to have applied everything that was committed.
    private var currentAsOf: WallTime? {
        let lag: Int64? = core.isReady ? 0 : core.lagMilliseconds
        return lag.map { WallTime(milliseconds: wall.milliseconds - $0) }
    }

    private func owner(_ clock: BackupScheduler) -> BackupOwner {
        BackupOwner(
            node: configuration.name, writer: clock.writer, history: core.keyspace.historyID)
    }

    private var currentManifest: BackupManifest? {
        guard let description else { return nil }
        var manifest: BackupManifest? = BackupManifest(
            of: core.keyspace, cluster: memberList.cluster, store: description, node: configuration.name)
        manifest?.seenHistories = seenHistories
        return manifest
    }

    private var sharedLocation: SharedLocationStats? {
        guard let destination = schedule?.plan.destination, !seenHistories.isEmpty,
            configuration.namespace == nil,
            core.keyspace.historyID != nil, core.keyspace.history.origin == nil
        else { return nil }
        return SharedLocationStats(destination: destination, histories: seenHistories.map(\.description))
    }

    private func updateManifest() {
        let old: BackupManifest? = manifest.current
        guard let new = currentManifest, manifest.update(new) else { return }
        if new.store != old?.store || new.seenHistories != old?.seenHistories { auditor.expedite() }
        if new.clockSteps != old?.clockSteps ?? [] { flush() }
    }

    /// Checks that the destination can still restore what was written, and repairs it otherwise.
    private func audit(_ clock: inout BackupScheduler) {
        guard clock.written != nil, let expected = lag?.restorable,
            let (audit, isBroken) = auditor.advance(
                clock.plan, for: owner(clock), manifest: manifest, expecting: expected, on: uploads, at: now)
        else { return }
        if exchange(&seenHistories, with: audit.otherHistories) != audit.otherHistories {
            updateManifest()
            if let sharedLocation { report(.warning(sharedLocation.detail)) }
        }
        guard isBroken else { return }
        report(.warning("backup files have vanished from \(clock.plan.destination): writing a full backup"))
        lag?.recordLoss(leaving: audit.coverage)
        lostAfter = audit.coverage.lastRestorable
        clock.copyFailure = "earlier files have vanished"
        clock.due = now
        flush()
    }

    /// Records how far this replica's files are complete.
    private func recordClaim() {
        guard schedule?.written != nil, let history = core.keyspace.historyID, let copied = incremental?.last
        else { return }
        let until: WallTime? = copied >= core.keyspace.appliedIndex ? currentAsOf : nil
        schedule?.plan.claims.record(
            .init(history: history, index: copied, until: until ?? WallTime(milliseconds: 0)), at: wall)
    }

    /// The root replica writes down the claims of all replicas.
    private func advanceMarker(_ clock: BackupScheduler) {
        let plan: ScheduledBackups = clock.plan
        guard configuration.namespace == nil, !core.isRemoved, nextMarker <= now, clock.written != nil,
            let history = core.keyspace.historyID,
            let marker = plan.claims.beginWrite(for: history)
        else { return }
        nextMarker = now + plan.incrementalInterval
        let node: String = configuration.name
        uploads.run {
            // A failure only ends the spans earlier. The backups themselves report a failing destination.
            try? marker.write(to: plan.open(), node: node, isFinal: false)
            plan.claims.endWrite()
        }
    }

    /// Starts a backup when one is due. It includes everything applied by then.
    private func advanceFullBackup() {
        guard let next = schedule?.next, next <= now, var clock = schedule else { return }
        defer { schedule = clock }
        clock.next = now + .seconds(1)
        updateManifest()
        manifest.recordLocks(of: core.keyspace, onlyIfPending: true)
        recordClaim()
        advanceMarker(clock)
        if let denial = manifest.takeDenial() {
            report(.warning("the manifest in \(clock.plan.destination) may be outdated: \(denial)"))
        }
        let isOverdue = clock.stats(since: environment.startedAt, at: now).isOverdue
        if isOverdue, !clock.isOverdue, clock.failure == nil {
            report(
                .warning(
                    """
                    no backup in \(clock.plan.destination): the scheduled backup is overdue and is still \
                    being written
                    """
                ))
        }
        clock.isOverdue = isOverdue
        guard checkCurrency(&clock) else {
            // A node that has just started will catch up shortly, so check again soon.
            if clock.written == nil, clock.staleFailure == nil { clock.next = now + .milliseconds(100) }
            return
        }
        guard !clock.isCopying else { return }
        audit(&clock)
        guard clock.due <= now else {
            clock.next = min(clock.next, clock.due)
            return
        }
        if clock.requiredIndex == nil {
            (clock.requiredIndex, clock.dueSince) = (core.keyspace.appliedIndex, (now, wall))
        }
        let newest = core.node.replica.checkpoint.position
        guard let wanted = clock.requiredIndex, newest.index >= wanted else {
            core.node.requestCheckpoint(at: now, wall: wall)
            clock.next = now + .milliseconds(250)
            if now - clock.dueSince.instant > BackupScheduler.retryDelay {
                fail(&clock, "no snapshot could be written")
            }
            return
        }
        // Clear the due time. If it is set again during the copy, another backup was requested meanwhile.
        (clock.requiredIndex, clock.isCopying, clock.due) = (nil, true, .never)
        let job = BackupJob(
            position: newest, plan: clock.plan, owner: owner(clock), directory: configuration.dataDirectory,
            members: Set(memberList.members.map(\.name)), time: clock.dueSince.time,
            changesSince: incremental?.writingSince
                ?? WallTime(milliseconds: wall.milliseconds / 1_000 * 1_000), manifest: manifest)
        auditor.ignoreRunning()
        backupQueue.deliver(.copyScheduled(job))
    }

    /// Returns whether this node is up to date. A stale node writes no full backup, because that backup would
    /// look recent and make retention delete older ones.
    private func checkCurrency(_ clock: inout BackupScheduler) -> Bool {
        guard let reason = self.reasonNotCurrent() else {
            if clock.staleFailure != nil {
                report(.notice("this node has caught up with the cluster: scheduled backups resume"))
            }
            (clock.notCurrentSince, clock.staleFailure) = (nil, nil)
            return true
        }
        let since = clock.notCurrentSince ?? now
        (clock.notCurrentSince, clock.requiredIndex) = (since, nil)
        guard now - since >= BackupScheduler.gracePeriod, !environment.isStopping else { return false }
        let failure = "this node may not have the cluster's current state: \(reason)"
        if clock.staleFailure == nil {
            report(.warning("no backup in \(clock.plan.destination): \(failure)"))
        }
        clock.staleFailure = failure
        return false
    }

    /// Handles the start, completion or failure of a full backup.
    func recordFullBackup(_ progress: BackupProgress?, _ failure: String?) {
        guard var clock = schedule else { return }
        defer { schedule = clock }
        if let progress { lag?.record(progress) }
        switch progress {
        case nil: fail(&clock, failure ?? "")
        case .began(let base, let coverage, let isFirst):
            (clock.base, clock.isFirst) = (base, isFirst)
            beginIncremental(after: base, continuing: clock.hasGap ? nil : coverage)
            if clock.hasGap { (clock.hasGap, clock.incrementalFailure) = (false, nil) }
        case .finished(let base, let retentionFailure, let untagged):
            let destination = clock.plan.destination
            if clock.copyFailure != nil { report(.notice("backups to \(destination) are succeeding again")) }
            if let retentionFailure, clock.retentionFailure == nil {
                report(.warning("expired backups in \(destination) can't be deleted: \(retentionFailure)"))
            }
            if untagged > 0, clock.written == nil {
                report(
                    .notice(
                        "\(untagged) backup files in \(destination) were written by an earlier release "
                            + "and may belong to another cluster, so they are not deleted automatically: "
                            + "delete them by hand when they have expired"
                    ))
            }
            (clock.copyFailure, clock.retentionFailure, clock.isOverdue) = (nil, retentionFailure, false)
            (clock.written, clock.lastSuccess, clock.isCopying) = (base, now, false)
            clock.due = min(clock.due, clock.dueSince.instant + clock.plan.interval)
            clock.next = min(clock.next, clock.due)
            incremental?.maySkip = clock.incrementalFailure != nil
        }
    }

    private func fail(_ clock: inout BackupScheduler, _ reason: String) {
        report(.warning("no backup in \(clock.plan.destination): \(reason)"))
        (clock.copyFailure, clock.requiredIndex, clock.isCopying) = (reason, nil, false)
        clock.base = clock.written ?? (clock.isFirst ? nil : clock.base)
        clock.due = now + min(BackupScheduler.retryDelay, clock.plan.interval)
    }

    /// Starts incremental backups when a full backup begins. They continue the destination's files as far as
    /// the log allows, so that a restart or a move leaves no gap.
    private func beginIncremental(after base: BackupBase, continuing coverage: BackupCoverage?) {
        guard incremental == nil else { return }
        var clock = IncrementalScheduler(after: base.id, at: now)
        let logBase: LogIndex = LogIndex(core.raft.firstIndex.rawValue - 1)
        if let last = coverage?.gap(before: logBase) { reportGap(after: last, "the log was compacted") }
        if let start = coverage?.resumeIndex(logBase: logBase) { rewind(&clock, to: start) }
        incremental = clock
    }

    /// Continues after an earlier entry, if the log still has it.
    private func rewind(_ clock: inout IncrementalScheduler, to start: LogIndex) {
        guard start < clock.last, start.next >= core.raft.firstIndex, let term = core.raft.term(at: start)
        else { return }
        clock.last = start
        clock.link =
            start >= core.raft.firstIndex ? nil : IncrementalFile.PreviousEntry(term: term, fingerprint: nil)
    }

    /// Starts reading the log entries that have not been copied yet.
    private func advanceIncremental() {
        guard let next = incremental?.next, next <= now, var clock = incremental, let full = schedule
        else { return }
        // Incremental files can only be restored on top of a full backup, so stop if there is none.
        guard full.base != nil else { return stopIncremental() }
        defer { incremental = clock }
        if clock.target == nil, let start = lostAfter.take() { rewind(&clock, to: start) }
        let target = clock.target ?? (core.keyspace.appliedIndex, currentAsOf)
        guard clock.last < target.index else {
            clock.next = now + full.plan.incrementalInterval
            return
        }
        (clock.target, clock.next) = (target, .never)
        diskQueue.deliver(.inspect(token: IncrementalScheduler.token, clock.unread..<target.index.next))
    }

    /// Handles a batch of entries read from the log.
    func appendEntries(_ entries: [Entry]) {
        guard var clock = incremental, let target = clock.target, let full = schedule else { return }
        guard let base = full.base else { return stopIncremental() }
        var entries = entries[...]
        if entries.first?.index != clock.unread {
            // The log was compacted past the next entry to read. Write the entries gathered so far, or skip
            // ahead if there are none.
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
        let name = owner.name(.changes(first: clock.last.next.rawValue, last: last.index.rawValue), at: wall)
        let copy = IncrementalCopy(
            changes: IncrementalFile(
                header: IncrementalFile.Header(cluster: memberList.cluster, until: until, origin: origin),
                entries: clock.gathered),
            name: name, plan: full.plan, reserve: base.bytes + BackupBase.spareBytes, reports: mailbox,
            manifest: manifest)
        (clock.gathered, clock.bytes, clock.target) = ([], 0, nil)
        (clock.writingSince, clock.writingLink) = (name.time, IncrementalFile.PreviousEntry(last))
        clock.isUrgent = clock.isUrgent || !isComplete
        incremental = clock
        updateManifest()
        manifest.recordLocks(of: core.keyspace)
        uploads.run { copy.run() }
    }

    /// Handles the result of writing an incremental file. After a failure its entries are read again.
    func recordIncremental(upTo last: LogIndex?, _ failure: String?) {
        guard var clock = incremental, let plan = schedule?.plan else { return }
        schedule?.incrementalFailure = failure.map { "the incremental backup failed: \($0)" }
        if let failure { report(.warning("incremental backup to \(plan.destination) failed: \(failure)")) }
        if let last {
            lag?.recordIncremental(after: clock.last, upTo: last)
            (clock.last, clock.link) = (last, clock.writingLink)
        } else if clock.maySkip, let written = schedule?.written, written.id.position.index > clock.last {
            return skipIncremental(after: clock.last, "the incremental files could not be written")
        }
        clock.next = clock.isUrgent && last != nil ? now : now + plan.incrementalInterval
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
