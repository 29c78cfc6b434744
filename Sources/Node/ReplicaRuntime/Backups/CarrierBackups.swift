import Backups
import Consensus
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store

/// Does the work on backups that concerns all shards of a replica: it bounds their journals, passes them
/// their reports, and copies the last entries of those that end here.
final class CarrierBackups: EnvironmentAccess {
    private struct Attached {
        var entry: Namespace
        let backups: BackupCoordinator
    }

    /// The final backup of a shard that is sealed or dropped.
    private struct Ending {
        /// Nil once it has succeeded or was given up.
        var backup: FinalShardBackup?
        var retry: FinalBackupRetry
        var isRunning: Bool = false
    }

    /// Marks the log reads that refill the journals. No client request uses this value.
    static let token: UInt64 = IncrementalScheduler.token - 1
    private static let journalCheckInterval: Instant.TimeAmount = .milliseconds(100)
    /// How long a shard whose files are not written may keep the journals full for all others.
    private static let maxStall: Instant.TimeAmount = .seconds(60)
    /// How long a failing location delays the drop of a shard, and how long the copy is retried.
    private static let maxDropDelay: Instant.TimeAmount = .seconds(30)
    private static let maxRetryTime: Instant.TimeAmount = .seconds(60)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let own: BackupCoordinator
    private let limits: BackupLimits
    private let diskQueue: WorkQueue<LogCommand>
    private let rootCluster: ClusterID
    private var shards: [ShardStay: Attached] = [:]
    private var endings: [ShardStay: Ending] = [:]
    private var seenChanges: UInt64?
    private var wasCheckpointing: Bool = false
    private var journalCheck: (next: Instant, index: LogIndex) = (.zero, .zero)
    private var isRefilling: Bool = false
    private var stalledSince: [ShardStay: Instant] = [:]
    private var clock: ClockOffset = ClockOffset()
    /// Zero while backups are off.
    private var journalBytes: Int = 0
    /// Begins a whole turn of a shard, if it is open.
    var wake: (ShardStay) -> Void = { _ in }
    /// Wakes the shard that has a connection's request, and returns its downloads.
    var wakeDownloads: (RequestHandle) -> BackupDownloads? = { _ in nil }

    init(beside own: BackupCoordinator, queues: ReplicaQueues, rootCluster: ClusterID) {
        environment = own.environment
        core = own.core
        self.own = own
        limits = queues.backupLimits
        diskQueue = queues.disk
        self.rootCluster = rootCluster
        own.carrier = self
    }

    // MARK: Shards

    /// Must be called in the shard's first turn.
    func attach(_ entry: Namespace, _ backups: BackupCoordinator) {
        guard let stay = backups.store.stay else { return }
        shards[stay] = Attached(entry: entry, backups: backups)
        backups.lag.setGroup(createdAt: entry.createdAt, isReady: false)
        describe(stay)
    }

    /// Follows the catalogue and the settings of the backups.
    func update(_ entries: [ShardID: Namespace]) {
        let isOn: Bool = configuration.scheduledBackups != nil
        journalBytes =
            isOn ? ShardRecords.journalBytes(within: environment.memoryBudget, divisor: account.divisor) : 0
        core.node.limitBackupJournals(to: journalBytes)
        for stay in Array(shards.keys) {
            guard let entry = entries[stay.id], entry.residence.epoch == stay.epoch else { continue }
            shards[stay]?.entry = entry
            describe(stay)
        }
    }

    private func describe(_ stay: ShardStay) {
        guard let shard = shards[stay] else { return }
        let description: StoreDescription? = own.description?.describing(shard.entry)
        guard description != shard.backups.description else { return }
        if shard.backups.description == nil {
            let records: ShardRecords = ShardRecords(of: stay.id, in: configuration.dataDirectory)
            own.uploads.run { [name = shard.entry.name] in records.create(named: name) }
        }
        wake(stay)
        shard.backups.description = description
    }

    /// Takes the shards that the group has dropped.
    func finish(_ removed: [RemovedShard]) {
        for shard in removed {
            let stay: ShardStay = ShardStay(shard.record)
            if shard.record.hasEntries, !isCopyOfOwn(shard.record) { beginEnding(of: shard) }
            limits.stopWaiting(stay)
            shards[stay] = nil
            stalledSince[stay] = nil
        }
    }

    private func forEachShard(_ body: (BackupCoordinator) -> Void) {
        for (stay, shard) in shards where shard.backups.schedule != nil {
            wake(stay)
            body(shard.backups)
        }
    }

    func flush() { forEachShard { $0.flush() } }
    func confirmNow() { forEachShard { $0.confirmNow() } }

    func route(_ input: ReplicaInput, to stay: ShardStay) {
        wake(stay)
        switch input {
        case .scheduledBackup(let progress, let failure):
            shards[stay]?.backups.recordFullBackup(progress, failure)
            if case .began = progress { return }
            for next in limits.endCopy(of: stay) {
                wake(next)
                shards[next]?.backups.schedule?.next = .zero
            }
        case .incrementalBackup(let last, let failure):
            if last != nil { stalledSince[stay] = nil }
            shards[stay]?.backups.recordIncremental(upTo: last, failure)
        case .finalBackup(let failure): recordEnding(of: stay, failure)
        default: preconditionFailure("only backups report to a carried shard")
        }
    }

    // MARK: Turns

    var deadline: Instant {
        endings.values.reduce(hasBacklog ? journalCheck.next : .never) {
            $1.backup == nil || $1.isRunning ? $0 : min($0, $1.retry.nextAttempt)
        }
    }

    /// A step of the clock must precede each shard's next write, which may come from another replica.
    func beginTurn() {
        if journalBytes > 0, !shards.isEmpty, clock.step(at: wall) != nil { forEachShard { _ in } }
    }

    /// Follows the turn's entries.
    func settle() {
        guard journalBytes > 0 || !endings.isEmpty else { return }
        let changes: UInt64 = core.node.replica.shardChanges
        if exchange(&seenChanges, with: changes) != changes { followSeals() }
        if !endings.isEmpty { advanceEndings() }
        // A restart finds only the entries after the newest checkpoint.
        let isCheckpointing: Bool = core.node.replica.isCheckpointing
        if !exchange(&wasCheckpointing, with: isCheckpointing), isCheckpointing { flush() }
        if journalCheck.next <= now, hasBacklog || journalCheck.index != core.groupStore.appliedIndex {
            journalCheck = (now + Self.journalCheckInterval, core.groupStore.appliedIndex)
            relieveJournals()
        }
        requestRefill()
    }

    /// Whether the journals have stopped, so that later entries are only in the group's log.
    private var hasBacklog: Bool { core.node.replica.journalCursor != nil }

    private func requestRefill() {
        guard let cursor = core.node.replica.journalCursor, !isRefilling else { return }
        guard cursor.next >= core.raft.firstIndex else { return core.node.abandonJournalBacklog() }
        guard let range = core.node.missingJournalEntries() else { return }
        guard !range.isEmpty else { return core.node.refillJournals(with: []) }
        isRefilling = true
        diskQueue.deliver(.inspect(token: Self.token, range))
    }

    func refillJournals(with entries: [Entry]) {
        isRefilling = false
        core.node.refillJournals(with: entries)
    }

    /// Writes the largest journals early. Most of the limit is left for the time that this takes.
    private func relieveJournals() {
        let sizes: [(shard: ShardID, bytes: Int)] = core.node.trimBackupJournals()
        var total: Int = sizes.reduce(0) { $0 + $1.bytes }
        for (id, bytes) in sizes {
            guard total > journalBytes / 4 || bytes >= IncrementalScheduler.maxBytes else { return }
            total -= bytes
            guard let stay = core.groupStore.shards.record(of: id).map(ShardStay.init) else { continue }
            if hasBacklog { releaseIfStalled(stay) }
            guard let backups = shards[stay]?.backups, backups.mayFlushEarly else { continue }
            wake(stay)
            backups.flush()
        }
    }

    private func releaseIfStalled(_ stay: ShardStay) {
        guard shards[stay]?.backups.writesIncrementals != true else { return }
        let since: Instant = stalledSince[stay] ?? now
        stalledSince[stay] = since
        guard now - since >= Self.maxStall else { return }
        _ = core.node.withJournal(of: stay.id) { $0.releaseFromBackups(upTo: $0.lastIndex ?? .zero) }
    }

    // MARK: The end of a shard

    var isWriting: Bool { endings.values.contains(where: \.isRunning) }

    /// Whether a shard must stay a little longer, because the backups lack its last entries.
    func delaysDrop(of id: ShardID) -> Bool {
        guard let record = core.groupStore.shards.record(of: id) else { return false }
        if isCopyOfOwn(record) {
            let sinceSeal: Instant.TimeAmount = .milliseconds(
                Int(wall.milliseconds - record.sealedAt.milliseconds))
            return own.lacksEnd && min(sinceSeal, now - environment.startedAt) < Self.maxDropDelay
        }
        guard let ending = endings[ShardStay(record)] else { return false }
        return ending.backup != nil && now - ending.retry.since < Self.maxDropDelay
    }

    private func isCopyOfOwn(_ record: ShardRecord) -> Bool {
        core.groupStore.shards.own.map(ShardStay.init) == ShardStay(record)
    }

    private func followSeals() {
        for shard in core.groupStore.shards.all
        where shard.record.phase == .sealed && !isCopyOfOwn(shard.record) {
            let journal: ShardJournal = core.node.withJournal(of: shard.record.id) { $0 } ?? ShardJournal()
            beginEnding(of: RemovedShard(record: shard.record, keyspace: shard.keyspace, journal: journal))
        }
    }

    private func beginEnding(of shard: RemovedShard) {
        if isPlanted(.skipsBackupBeforeMove) { return }
        let stay: ShardStay = ShardStay(shard.record)
        guard endings[stay] == nil, let location = configuration.backups.plan, core.outOfService == nil
        else { return }
        let site: ShardBackupSite = ShardBackupSite(
            directory: configuration.dataDirectory, node: configuration.name, writer: own.writer,
            carrier: CarrierSettings(location: location, rootCluster: rootCluster, journalBytes: journalBytes)
        )
        limits.stopWaiting(stay)
        endings[stay] = Ending(
            backup: FinalShardBackup(ended: shard, source: shards[stay]?.backups.source, at: wall, in: site),
            retry: FinalBackupRetry(at: now))
    }

    private func advanceEndings() {
        for (stay, ending) in endings where !ending.isRunning {
            guard let backup = ending.backup else {
                forgetIfDropped(stay)
                continue
            }
            guard ending.retry.nextAttempt <= now else { continue }
            endings[stay]?.isRunning = true
            own.uploads.run { [mailbox = own.mailbox] in
                mailbox.deliver(.finalBackup(failure: backup.attempt()), for: stay)
            }
        }
    }

    private func recordEnding(of stay: ShardStay, _ failure: String?) {
        guard var ending = endings[stay] else { return }
        ending.isRunning = false
        if failure != nil { ending.retry.recordFailure(at: now) }
        if failure == nil || now - ending.retry.since >= Self.maxRetryTime {
            if let failure {
                report(.warning("the backups may lack the last writes before a move of \(failure)"))
            }
            // Freeing a large state would take too long for an event loop.
            own.uploads.run { [last = ending.backup.take()] in withExtendedLifetime(last) {} }
        }
        endings[stay] = ending
    }

    private func forgetIfDropped(_ stay: ShardStay) {
        let record: ShardRecord? = core.groupStore.shards.record(of: stay.id)
        guard record?.epoch != stay.epoch || record?.phase == .gone else { return }
        endings[stay] = nil
        guard record?.hasEntries != true else { return }
        own.uploads.run { [records = ShardRecords(of: stay.id, in: configuration.dataDirectory)] in
            records.remove()
        }
    }

    // MARK: The end of the replica

    /// Adds what the final backup of the directory needs of the shards.
    func complete(_ source: inout BackupSource) {
        guard !core.groupStore.shards.isEmpty, configuration.scheduledBackups != nil else { return }
        var sources: [ShardID: BackupSource] = [:]
        var journals: [ShardID: ShardJournal] = [:]
        for record in core.groupStore.shards.all.map(\.record) {
            sources[record.id] = shards[ShardStay(record)]?.backups.source
            journals[record.id] = core.node.withJournal(of: record.id) { $0 }
        }
        source.shards = RunningShards(of: core.groupStore, sources: sources, journals: journals)
        source.lag = (sources.values.map(\.lag) + [source.lag]).compactMap(\.self).max()
    }
}

extension Mailbox where Element == ReplicaInput {
    /// Reports to a carried shard, or with nil to the own store.
    func deliver(_ input: ReplicaInput, for shard: ShardStay?) {
        deliver(shard.map { .inShard($0, input) } ?? input)
    }
}
