package import Backups
import Consensus
package import Diagnostics
import NodeSettings
import Platform
package import Primitives
import Replication
package import Storage
package import Store

/// Schedules one store's backups: a full one at each interval, and incremental files in
/// between.
package final class BackupCoordinator: EnvironmentAccess {
    static let pollInterval: Instant.TimeAmount = .milliseconds(50)
    /// After a promotion, the elections of all groups go before their checkpoints and backups.
    private static let promotionDelay: Instant.TimeAmount = .seconds(5)

    package let environment: NodeEnvironment
    let core: ReplicaCore
    let mailbox: Mailbox<ReplicaInput>
    let store: any BackedUpStore
    /// Set for the own store of a namespace's replica, which passes on what concerns the carried shards.
    unowned var carrier: CarrierBackups?
    private let backupQueue: WorkQueue<BackupCommand>
    let uploads: WorkerPool
    /// Returns why this node's state may be out of date; nil if it is up to date.
    private let reasonNotCurrent: () -> String?
    /// The schedule of full backups; nil if they are off.
    package internal(set) var schedule: BackupScheduler?
    /// The progress of incremental backups; nil until a full backup has started.
    var incremental: IncrementalScheduler?
    package let lag: BackupLagMonitor
    private let branches: BranchProposer
    /// The version of the node's settings, and the branch, for which the schedule was made.
    private var scheduledFor: (version: Int, branch: HistoryID?)
    let writer: UInt64
    /// Until backups are on, a turn does no work for them.
    private var wasEverOn: Bool = false
    /// Whether this process has listed the destination.
    private var hasStarted: Bool = false
    /// The histories that a standby site has taken over.
    package var supersededHistories: [HistoryID] = []
    /// When a promoted replica writes the checkpoint that it has started without.
    private var firstCheckpoint: Instant?
    private var seenRepairs: Int = 0
    private var auditFailures: (count: Int, reason: String) = (0, "")
    /// Whether the first backup still waits for the replica to catch up, and for the history ID that tags it.
    private var awaitsHistory: Bool = true
    /// When the root replica next writes the node's marker.
    var nextMarker: Instant = .zero
    private var wasRemoved: Bool = false
    private let clockSteps: ClockStepRecorder
    private let restoredLocks: LockDelayProposer?
    private(set) var manifest: ManifestWriter = ManifestWriter()
    private var auditor: BackupAuditor = BackupAuditor()
    /// The entry after which the incremental files must be written again, because some have vanished.
    var lostAfter: LogIndex?
    /// The other histories in the directory at the last audit.
    private var seenHistories: [HistoryID] = []
    private var concurrentHistories: [HistoryID] = []
    /// What the catalogue says about this store; nil until the root group has a history ID.
    package var description: StoreDescription? {
        didSet { if schedule == nil { followSettings() } }
    }

    init(
        core: ReplicaCore, submitter: CommandSubmitter, records: ReplicaRecords, writer: UInt64,
        uploads: WorkerPool, reasonNotCurrent: @escaping () -> String?, queues: ReplicaQueues
    ) {
        environment = core.environment
        self.core = core
        if let record = core.shard.flatMap({ core.groupStore.shards.record(of: $0) }) {
            store = CarriedBackupStore(record, core: core, records: records, limits: queues.backupLimits)
            self.writer = BackupOwner.writer(of: record.id, in: writer)
            restoredLocks = nil
        } else {
            store = OwnBackupStore(core: core, records: records, queues: queues)
            self.writer = writer
            restoredLocks = LockDelayProposer(core: core, records: records, submitter: submitter)
        }
        if core.shard == nil, store.end == nil {
            firstCheckpoint = core.configuration.promotedStates.promotedAt.map { $0 + Self.promotionDelay }
        }
        clockSteps = ClockStepRecorder(core: core, lastIndex: store.lastIndex, submitter: submitter)
        mailbox = queues.mailbox
        backupQueue = queues.backups
        self.uploads = uploads
        self.reasonNotCurrent = reasonNotCurrent
        lag = BackupLagMonitor(store: store, uploads: uploads)
        branches = BranchProposer(core: core, submitter: submitter)
        scheduledFor = (core.environment.configuration.backups.version, core.keyspace.backupBranch?.id)
        core.environment.lacksCheckpoint = firstCheckpoint != nil
        makeSchedule(from: core.environment.startedAt)
    }

    private func makeSchedule(from start: Instant) {
        // After a restart, back up immediately, before compaction drops log entries that are not backed up
        // yet. A new group first commits its history ID (its random identity).
        let delay: Instant.TimeAmount = core.keyspace.historyID == nil ? .seconds(10) : .zero
        guard store.end == nil || store.isDivided else { return schedule = nil }
        schedule = environment.configuration.scheduledBackups.map {
            BackupScheduler(plan: $0, next: start + min($0.interval, delay))
        }
        schedule?.writer = writer
        if schedule != nil { wasEverOn = true }
    }

    private var isOutdated: Bool {
        scheduledFor != (configuration.backups.version, core.keyspace.backupBranch?.id)
    }

    /// Whether the files that are written now continue the history.
    var mayWrite: Bool { branches.failure == nil && !branches.isFollowing && !isOutdated }

    /// Starts afresh if the cluster's setting or the history has changed, once no file is being written.
    private func followSettings() {
        guard isOutdated, schedule?.isCopying != true, incremental?.next != .never else { return }
        let branch: HistoryID? = core.keyspace.backupBranch?.id
        if let branch, branch != scheduledFor.branch, schedule != nil, configuration.namespace == nil {
            report(.notice("the backups continue as the new history \(branch)"))
        }
        scheduledFor = (configuration.backups.version, branch)
        makeSchedule(from: now)
        _ = store.takeFirstState()
        (incremental, lostAfter, seenHistories, concurrentHistories) = (nil, nil, [], [])
        (manifest, auditor, auditFailures, nextMarker) = (ManifestWriter(), BackupAuditor(), (0, ""), .zero)
        branches.reset()
        lag.restart(with: schedule?.plan)
    }

    var deadline: Instant {
        min(schedule?.next ?? .never, incremental?.next ?? .never, carrier?.deadline ?? .never)
    }

    /// Proposes the entries that must precede the turn's writes.
    func beginTurn() {
        restoredLocks?.propose()
        if wasEverOn, store.end == nil { clockSteps.check() }
        carrier?.beginTurn()
    }

    /// Follows the turn's entries.
    func settle() {
        carrier?.settle()
        guard wasEverOn else { return }
        if let end = store.end { finish(at: end) }
        lag.sample()
    }

    func advance() {
        guard wasEverOn else { return }
        if environment.lacksCheckpoint { advanceFirstCheckpoint() }
        if core.isRemoved, !wasRemoved {
            wasRemoved = true
            flush()
        }
        if awaitsHistory, core.keyspace.historyID != nil, core.currentAsOf != nil {
            awaitsHistory = false
            schedule?.skipInitialDelay(at: now)
        }
        if let end = store.end { finish(at: end) }
        if schedule?.next ?? .never <= now { followSettings() }
        advanceFullBackup()
        advanceIncremental()
    }

    private func advanceFirstCheckpoint() {
        guard let due = firstCheckpoint else {
            return environment.lacksCheckpoint = core.node.replica.isCheckpointing
        }
        guard due <= now || environment.isStopping else { return }
        firstCheckpoint = nil
        core.node.forceCheckpoint()
    }

    package var stats: [any DiagnosticCheck] {
        let checks: [(any DiagnosticCheck)?] = [
            schedule?.stats(since: environment.startedAt, at: now, lag: lag.age), sharedLocation,
        ]
        return checks.compactMap { $0 }
    }

    /// Under load, the next compaction could drop entries before they are due to be backed up.
    func logWasTruncated() { incremental?.expedite(at: now) }

    /// The last entry in the incremental backups; nil if there are none, or the store has no later one.
    var copiedIndex: LogIndex? { incremental.flatMap { $0.last == store.end ? nil : $0.last } }

    /// Whether the backups are on, and have yet to reach the store's end.
    var lacksEnd: Bool { schedule != nil && incremental?.last != store.end }

    /// Whether a flush would neither repeat a failure nor follow a file that is being written.
    var mayFlushEarly: Bool { incremental?.next ?? .never != .never && schedule?.incrementalFailure == nil }

    var writesIncrementals: Bool { incremental != nil && mayWrite && schedule?.incrementalFailure == nil }

    /// Starts the next incremental file without waiting for its interval.
    package func flush() {
        incremental?.expedite(at: now)
        carrier?.flush()
    }

    /// Makes the files confirm the present time, because a restore waits for them.
    package func confirmNow() {
        carrier?.confirmNow()
        incremental?.expedite(at: now)
        recordClaim()
        nextMarker = .zero
        if schedule?.written != nil { schedule?.next = .zero }
    }

    /// The input of the replica's final backup.
    package func source(with locks: LockDelay) -> BackupSource {
        var source: BackupSource = source
        source.manifest?.lockDelay = locks
        carrier?.complete(&source)
        return source
    }

    var source: BackupSource {
        let isIntact: Bool = schedule.map { $0.written != nil && !$0.isCopying && $0.failure == nil } ?? false
        var source: BackupSource = BackupSource(
            namespace: configuration.namespace, history: core.keyspace.backupHistory,
            committed: core.keyspace.appliedIndex,
            completeUntil: currentAsOf ?? WallTime(milliseconds: 0),
            copied: isIntact && !isOutdated ? incremental?.last : nil, lag: schedule == nil ? nil : lag.age)
        source.chain = core.keyspace.logChain
        source.historyStart = core.keyspace.backupBranch?.index ?? .zero
        let pending: String? = branches.isFollowing ? "its new history has yet to begin" : nil
        source.conflict = isOutdated ? nil : branches.failure ?? pending
        source.manifest = currentManifest
        source.hasRun = true
        return source
    }

    /// The last time at which the replica is known to have applied everything that was committed.
    var currentAsOf: WallTime? {
        let lag: Int64? = core.isReady ? 0 : core.lagMilliseconds
        return lag.map { WallTime(milliseconds: wall.milliseconds - $0) }
    }

    var history: HistoryID? { scheduledFor.branch ?? core.keyspace.historyID }

    func owner(_ clock: BackupScheduler) -> BackupOwner {
        BackupOwner(
            node: configuration.name, writer: clock.writer, history: history)
    }

    private var currentManifest: BackupManifest? {
        guard let description else { return nil }
        // The group of a divided store becomes a carrier.
        guard description.settings?.isCarrier != true else { return self.manifest.current }
        var manifest: BackupManifest? = BackupManifest(
            of: store.state, cluster: store.cluster, store: description, node: configuration.name)
        manifest?.seenHistories = seenHistories
        return manifest
    }

    /// The other histories that keep a restore from choosing this one.
    private var sharedLocation: SharedLocationStats? {
        guard let destination = schedule?.plan.destination, configuration.namespace == nil,
            core.keyspace.historyID != nil
        else { return nil }
        let ancestors: [HistoryID] = core.keyspace.ancestors
        // A superseded site may write its last files late.
        let rivals: [HistoryID] = (core.keyspace.history.origin == nil ? seenHistories : concurrentHistories)
            .filter { concurrentHistories.contains($0) || !ancestors.contains($0) }
            .filter { !supersededHistories.contains($0) }
        guard !rivals.isEmpty else { return nil }
        return SharedLocationStats(destination: destination, histories: rivals.map(\.description))
    }

    func updateManifest() {
        let old: BackupManifest? = manifest.current
        guard mayWrite, let new = currentManifest, manifest.update(new) else { return }
        if new.store != old?.store || new.seenHistories != old?.seenHistories { auditor.expedite() }
        if new.clockSteps != old?.clockSteps ?? [] { flush() }
    }

    /// Checks that the destination can still restore what was written, and repairs it otherwise.
    private func audit(_ clock: inout BackupScheduler) {
        let hasWritten: Bool = clock.written != nil
        guard
            let (outcome, expected) = auditor.advance(
                clock.plan, for: owner(clock), manifest: hasWritten && mayWrite ? manifest : nil,
                expecting: hasWritten ? lag.restorable : .zero, among: store.peerCount, on: uploads, at: now)
        else { return }
        if case .failed(let reason) = outcome {
            auditFailures = (auditFailures.count + 1, reason)
            return
        }
        auditFailures.count = 0
        let isAtStart: Bool = !exchange(&clock.isAudited, with: true) && !hasStarted
        hasStarted = true
        guard case .listed(let audit) = outcome else { return }
        branches.examine(audit.coverage, isAtStart: isAtStart)
        if branches.isSettled, mayWrite { resumeIncremental(&clock, in: audit.coverage) }
        let oldRivals: String? = sharedLocation?.detail
        concurrentHistories = audit.concurrentHistories
        // Before the first backup, a listing can't tell which tags are of other histories.
        if hasWritten, exchange(&seenHistories, with: audit.otherHistories) != audit.otherHistories {
            updateManifest()
        }
        if let rivals = sharedLocation?.detail, rivals != oldRivals {
            report(.warning(rivals))
            branches.showActivity()
        }
        guard expected > .zero, !audit.coverage.reaches(expected) else { return }
        if configuration.namespace == nil { clock.plan.identity.recordLoss() }
        report(.warning("backup files have vanished from \(clock.plan.destination): writing a full backup"))
        lag.recordLoss(leaving: audit.coverage)
        lostAfter = audit.coverage.lastRestorable
        clock.copyFailure = "earlier files have vanished"
        clock.due = now
        flush()
    }

    /// Reports a location that is missing, can't be listed, or has another log's files.
    private func checkLocation(_ clock: inout BackupScheduler) {
        let repairs: Int = clock.plan.identity.repairs
        if exchange(&seenRepairs, with: repairs) != repairs {
            auditor.expedite()
            if clock.copyFailure != nil { clock.due = min(clock.due, now) }
            if clock.incrementalFailure != nil { flush() }
        }
        branches.advance(in: description?.settings?.group, isCurrent: reasonNotCurrent() == nil)
        // One failed listing of a destination that has worked may mean nothing.
        let isUnlisted: Bool = auditFailures.count > (clock.isAudited ? 1 : 0)
        let failure: String? =
            clock.plan.identity.failure ?? branches.failure ?? (isUnlisted ? auditFailures.reason : nil)
        if let failure, clock.locationFailure == nil, branches.failure == nil {
            report(.warning("no backup in \(clock.plan.destination): \(failure)"))
        } else if failure == nil, clock.locationFailure != nil, clock.copyFailure == nil {
            report(.notice("backups to \(clock.plan.destination) are succeeding again"))
        }
        clock.locationFailure = failure
        lag.unknownSince = failure == nil ? nil : lag.unknownSince ?? now
    }

    /// Starts a backup when one is due. It includes everything applied by then.
    private func advanceFullBackup() {
        guard let next = schedule?.next, next <= now, var clock = schedule else { return }
        defer { schedule = clock }
        clock.next = store.wakeTime(after: .seconds(1))
        guard firstCheckpoint == nil else { return }
        checkLocation(&clock)
        if clock.failure != nil || clock.base != nil { _ = store.takeFirstState() }
        updateManifest()
        manifest.recordLocks(of: store.state, onlyIfPending: true)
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
            if clock.written == nil, clock.staleFailure == nil {
                clock.next = store.wakeTime(after: .milliseconds(100))
            }
            return
        }
        guard !clock.isCopying else { return }
        if !clock.plan.identity.isUndecided, clock.isAudited || clock.due <= now { audit(&clock) }
        guard clock.due <= now else {
            clock.next = min(clock.next, clock.due)
            return
        }
        guard clock.isAudited, branches.isSettled, mayWrite else {
            if clock.locationFailure == nil || branches.failure != nil {
                clock.next = store.wakeTime(after: Self.pollInterval)
            }
            return
        }
        if clock.requiredIndex == nil, clock.isRedundant(at: core.keyspace.appliedIndex, now) {
            (clock.lastSuccess, clock.due) = (now, now + clock.plan.interval)
            return
        }
        beginFullBackup(&clock)
    }

    private func beginFullBackup(_ clock: inout BackupScheduler) {
        guard store.admitFullBackup() else { return }
        let frozen: FrozenState? = store.hasCheckpoints ? nil : store.takeFirstState() ?? store.frozen
        if clock.requiredIndex == nil {
            (clock.requiredIndex, clock.dueSince) = (
                frozen?.position.index ?? store.appliedIndex, (now, wall)
            )
        }
        let newest: LogPosition = frozen?.position ?? core.node.replica.checkpoint.position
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
            position: newest, plan: clock.plan, owner: owner(clock), directory: store.directory,
            members: Set(memberList.members.map(\.name)), time: clock.dueSince.time,
            changesSince: incremental?.writingSince
                ?? WallTime(milliseconds: wall.milliseconds / 1_000 * 1_000), manifest: manifest,
            chain: core.keyspace.logChain, applied: core.keyspace.appliedIndex, shard: store.stay)
        auditor.ignoreRunning()
        backupQueue.deliver(.copyScheduled(job, frozen))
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
        if let progress { lag.record(progress) }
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
            if exchange(&clock.lastRun, with: clock.dueSince.instant) == .zero { auditor.expedite() }
            clock.due = min(clock.due, clock.dueSince.instant + clock.plan.interval)
            clock.next = min(clock.next, clock.due)
            incremental?.maySkip = clock.incrementalFailure != nil
        }
    }

    private func fail(_ clock: inout BackupScheduler, _ reason: String) {
        report(.warning("no backup in \(clock.plan.destination): \(reason)"))
        (clock.copyFailure, clock.requiredIndex, clock.isCopying) = (reason, nil, false)
        clock.base = clock.written ?? (clock.isFirst ? nil : clock.base)
        auditor.expedite()
        clock.due = now + min(BackupScheduler.retryDelay, clock.plan.interval)
    }
}
