import Consensus
package import Diagnostics
package import NodeSettings
package import Primitives
package import Storage
package import Telemetry

/// A full backup that incremental files can follow.
package struct BackupBase: Sendable {
    /// The space that a file system needs in addition to a backup's size.
    package static let spareBytes = 64 << 10

    package let id: BaseID
    package let bytes: Int

    package init(id: BaseID, bytes: Int) {
        self.id = id
        self.bytes = bytes
    }
}

/// The progress of a full backup.
package enum BackupProgress: Sendable {
    /// The backup has started. The coverage is nil if the destination may not be listed. `isFirst` means that
    /// the destination has no full backup of this node.
    case began(BackupBase, BackupCoverage?, isFirst: Bool)
    /// The backup was written. `untagged` counts the files that earlier releases wrote under this node's
    /// name, without an owner tag.
    case finished(BackupBase, retentionFailure: String?, untagged: Int)
}

/// The schedule and status of a node's full backups.
package struct BackupScheduler {
    /// The delay before a failed backup is retried.
    package static let retryDelay = Instant.TimeAmount.seconds(60)
    /// How long a node may be out of date, for example during an election, before its backups count as
    /// failed.
    package static let gracePeriod = Instant.TimeAmount.seconds(5)

    package let plan: ScheduledBackups
    /// The random ID of this node's data directory (see ``BackupOwner/writer``). Set before the node runs.
    package var writer: UInt64 = 0
    /// When the node next checks whether it is up to date and whether a backup is due.
    package var next: Instant
    package var due: Instant
    /// When the last backup became due.
    package var dueSince = (instant: Instant.zero, time: WallTime(milliseconds: 0))
    /// The log index that the due backup must include; nil until a backup is due.
    package var requiredIndex: LogIndex?
    package var isCopying = false
    /// The newest full backup that is complete or in progress; nil if there is none, for example after a
    /// failure.
    package var base: BackupBase?
    /// The newest backup that this process has completed.
    package var written: BackupBase?
    /// Whether the destination had no backup of this node when the most recent backup began.
    package var isFirst = false
    package var lastSuccess: Instant?
    /// When the last backup that has used the destination became due.
    package var lastRun: Instant = .zero
    /// Whether a listing has shown that the history's files are those of this log, or is not allowed.
    package var isAudited: Bool = false
    /// Why the destination can't be listed, or is not the cluster's.
    package var locationFailure: String?
    package var notCurrentSince: Instant?
    /// Whether the log was compacted past the last entry in the incremental files.
    package var hasGap = false
    package var isOverdue = false
    package var staleFailure, copyFailure, incrementalFailure, retentionFailure: String?

    package init(plan: ScheduledBackups, next: Instant) { (self.plan, self.next, due) = (plan, next, next) }

    /// Brings the first backup forward. It has no effect once that has begun.
    package mutating func skipInitialDelay(at now: Instant) {
        guard base == nil, !isCopying else { return }
        next = min(next, now)
        due = min(due, now)
    }

    /// Why the backups can't be relied on; nil if they can.
    package var failure: String? { staleFailure ?? locationFailure ?? copyFailure ?? incrementalFailure }

    /// Whether a due backup would only repeat the last one, so that it needs no request.
    package func isRedundant(at index: LogIndex, _ now: Instant) -> Bool {
        written?.id.position.index == index && failure == nil && retentionFailure == nil && !hasGap
            && (now - lastRun).milliseconds <= plan.retention.refreshAge
    }

    package func stats(since start: Instant, at now: Instant, lag: Instant.TimeAmount = .zero) -> BackupStats
    {
        BackupStats(
            destination: plan.destination, interval: plan.interval, failure: failure,
            age: lastSuccess.map { now - $0 },
            uptime: now - start, retentionFailure: retentionFailure, lag: lag,
            incrementalInterval: plan.incrementalInterval)
    }
}

/// The metrics of scheduled backups.
package struct BackupMetrics {
    private let failed, retentionFailed, age, interval: Metrics.Gauge
    private let lag: Metrics.Gauge
    private let incrementalInterval: Metrics.Gauge

    package init(_ metrics: inout Metrics) {
        failed = metrics.gauge(
            "parley_backup_failed",
            help:
                """
                1 if the last full or incremental backup failed, a backup is overdue, or the node is too \
                stale to write one.
                """
        )
        retentionFailed = metrics.gauge(
            "parley_backup_retention_failed", help: "1 if expired backups could not be deleted.")
        age = metrics.gauge(
            "parley_backup_age_seconds",
            help: "Time since the last backup, or since the node started; 0 if scheduled backups are off.")
        interval = metrics.gauge(
            "parley_backup_interval_seconds", help: "Time between scheduled backups; 0 if they are off.")
        incrementalInterval = metrics.gauge(
            "parley_backup_incremental_interval_seconds",
            help: "Time between incremental backups; 0 if they are off.")
        lag = metrics.gauge(
            "parley_backup_lag_seconds",
            help: "Age of the oldest applied write that the backups lack; 0 if they have all, or are off.")
        _ = Self.standbyLag(in: &metrics)
    }

    static func standbyLag(in metrics: inout Metrics) -> Metrics.Gauge {
        metrics.gauge(
            "parley_standby_lag_seconds",
            help: "Time since which a standby may lack writes; 0 on other nodes.")
    }

    package func set(
        _ scheduler: BackupScheduler?, lag oldest: Instant.TimeAmount, since start: Instant, at now: Instant,
        in metrics: inout Metrics
    ) {
        guard let scheduler else {
            for gauge in [failed, retentionFailed, age, interval, lag, incrementalInterval] {
                metrics.set(gauge, to: 0.0)
            }
            return
        }
        metrics.set(failed, to: scheduler.failure != nil || scheduler.isOverdue ? 1 : 0)
        metrics.set(retentionFailed, to: scheduler.retentionFailure != nil ? 1 : 0)
        metrics.set(age, to: (now - (scheduler.lastSuccess ?? start)).seconds)
        metrics.set(incrementalInterval, to: scheduler.plan.incrementalInterval.seconds)
        metrics.set(lag, to: oldest.seconds)
        metrics.set(interval, to: scheduler.plan.interval.seconds)
    }
}
