import Backups
import Consensus
import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
import Store

/// Measures how much of a replica's writes the loss of all nodes would cost.
package final class BackupLagMonitor: EnvironmentAccess {
    /// A lag of less than this is not worth refining.
    private static let tolerance: Instant.TimeAmount = .seconds(1)
    private static let maxEntriesWithoutCommand: Int = 16
    /// A bound in 1970 derives from the placeholder for an unknown origin.
    private static let firstKnownTime: WallTime = WallTime(milliseconds: 365 * 86_400_000)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let store: any BackedUpStore
    private let uploads: WorkerPool
    private var plan: ScheduledBackups?
    private var origin: WallTime = WallTime(milliseconds: 0)
    /// Since when the state of the destination is unknown.
    var unknownSince: Instant?
    private var lag: BackupLag = BackupLag(origin: .zero)
    /// Whether the replica begins a history, so that no write is older than its start.
    private var isFounder: Bool
    /// Until then a new replica of an existing group counts only from its start, because it needs a moment to
    /// find the backups. The other replicas count the earlier writes meanwhile.
    private var handoverEnd: Instant?
    private var watermark: BackupWatermark?

    init(store: any BackedUpStore, uploads: WorkerPool) {
        environment = store.core.environment
        core = store.core
        self.store = store
        self.uploads = uploads
        plan = store.end == nil ? store.core.configuration.scheduledBackups : nil
        isFounder = store.isNew
        if !isFounder { watermark = store.watermark }
        // The age of the default namespace is unknown.
        start(origin: WallTime(milliseconds: 0))
    }

    /// Tells a namespace's replica, before its first turn, whether its group was running without it.
    package func setGroup(createdAt: WallTime, isReady: Bool) {
        if isReady, core.raft.lastIndex == .zero {
            isFounder = false
            handoverEnd = .never
        }
        start(origin: createdAt)
    }

    /// Forgets the earlier backups, because the history or the settings have changed.
    func restart(with plan: ScheduledBackups?) {
        if isFounder {
            origin = WallTime(milliseconds: wall.milliseconds - (now - environment.startedAt).milliseconds)
        }
        (self.plan, isFounder, watermark, unknownSince) = (plan, false, nil, nil)
        start(origin: origin)
        saveWatermark()
    }

    /// An upper bound of the age of the oldest applied write that the destination lacks, or the replica's
    /// uptime if none is known.
    package var age: Instant.TimeAmount {
        guard plan != nil, store.end != .zero else { return .zero }
        sample()
        refine()
        let age: Instant.TimeAmount = lag.age(at: now)
        if let unknownSince, age < now - unknownSince { return now - unknownSince }
        let isUnknown: Bool = lag.completeUntil < instant(of: Self.firstKnownTime)
        return isUnknown || now < handoverEnd ?? .zero ? min(age, now - environment.startedAt) : age
    }

    func record(_ progress: BackupProgress) {
        switch progress {
        case .began(_, let coverage?, _):
            lag.recordListing(lastRestorable: coverage.lastRestorable)
            if let full = coverage.newestFull {
                lag.addBound(after: LogIndex(full.last), instant(of: full.time))
            }
        case .began: break
        case .finished(let base, _, _): lag.recordRestorable(base.id.position.index)
        }
        saveWatermark()
    }

    /// The last entry that the destination should be able to restore.
    var restorable: LogIndex { lag.restorable }

    func recordLoss(leaving coverage: BackupCoverage) {
        lag.recordLoss(lastRestorable: coverage.lastRestorable)
        if let full = coverage.newestFull { lag.addBound(after: LogIndex(full.last), instant(of: full.time)) }
        saveWatermark()
    }

    func recordIncremental(after previous: LogIndex, upTo last: LogIndex) {
        lag.recordIncremental(after: previous, upTo: last)
        saveWatermark()
    }

    private func start(origin: WallTime) {
        self.origin = origin
        lag = BackupLag(origin: isFounder ? now : instant(of: origin))
        guard let watermark else { return }
        lag.recordRestorable(watermark.index)
        lag.addBound(after: watermark.index, instant(of: watermark.time))
    }

    func sample() {
        let applied: LogIndex = store.appliedIndex
        let isWaitingToBootstrap: Bool = isFounder && applied == .zero
        let current: Instant? = core.isReady || isWaitingToBootstrap ? now : core.currentAsOf
        let wasComplete: Bool = lag.isComplete
        // A replica that is catching up knows only that entries are committed after those before them.
        lag.recordApplied(applied, asOf: current ?? instant(of: core.keyspace.lastTime))
        if wasComplete, !lag.isComplete { refine() }
        if handoverEnd == .never, current != nil { handoverEnd = now + BackupScheduler.gracePeriod }
        if isFounder, watermark == nil, applied > .zero { saveWatermark() }
    }

    /// Uses the time of the first missing command, if that is still in memory. Otherwise a restart, an
    /// election or the first write to a quiescent group would count the idle time before it.
    private func refine() {
        guard lag.age(at: now) > Self.tolerance else { return }
        var index: LogIndex = lag.restorable
        for _ in 0..<Self.maxEntriesWithoutCommand {
            guard index < store.appliedIndex else { return lag.skipToApplied() }
            index = index.next
            guard let entry: Entry = store.cachedEntry(at: index) else { return }
            guard entry.kind == .command else { continue }
            if let time = entry.commandTime { lag.addBound(after: lag.restorable, instant(of: time)) }
            return
        }
    }

    private func saveWatermark() {
        guard let plan, lag.restorable != watermark?.index else { return }
        let time: WallTime = WallTime(
            milliseconds: wall.milliseconds - (now - lag.completeUntil).milliseconds)
        let saved: BackupWatermark = BackupWatermark(index: lag.restorable, time: time)
        watermark = saved
        uploads.run { [plan, directory = store.directory] in saved.write(to: directory, for: plan)
        }
    }

    private func instant(of time: WallTime) -> Instant {
        let age: Instant.TimeAmount = .milliseconds(Int(max(0, wall.milliseconds - time.milliseconds)))
        return Instant(nanoseconds: now.nanoseconds - age.nanoseconds)
    }
}
