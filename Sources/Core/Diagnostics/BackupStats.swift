package import Primitives

/// The status of a node's scheduled backups.
package struct BackupStats: DiagnosticCheck {
    private let destination: String
    private let interval: Instant.TimeAmount
    private let incrementalInterval: Instant.TimeAmount
    /// The reason why the last backup failed, or nil if it succeeded.
    private let failure: String?
    /// The age of the last backup, or nil if none was written since the node started.
    private let age: Instant.TimeAmount?
    private let uptime: Instant.TimeAmount
    /// The reason why expired backups could not be deleted, or nil if there was no failure.
    private let retentionFailure: String?
    /// An upper bound of the age of the oldest applied write that the backups lack.
    private let lag: Instant.TimeAmount

    package init(
        destination: String, interval: Instant.TimeAmount, failure: String?, age: Instant.TimeAmount?,
        uptime: Instant.TimeAmount,
        retentionFailure: String? = nil, lag: Instant.TimeAmount = .zero,
        incrementalInterval: Instant.TimeAmount = .seconds(60)
    ) {
        self.incrementalInterval = incrementalInterval
        self.lag = lag
        (self.destination, self.interval, self.failure) = (destination, interval, failure)
        (self.age, self.uptime, self.retentionFailure) = (age, uptime, retentionFailure)
    }

    /// Whether no backup has been written for more than two backup intervals plus a minute. The slack allows
    /// time for writing the backup.
    package var isOverdue: Bool { (age ?? uptime) > interval + interval + .seconds(60) }

    /// Whether writes have waited for three incremental files and a minute, as when the destination hangs.
    /// Just after a start, the lag may be far too high.
    private var isLagging: Bool {
        min(lag, uptime) > incrementalInterval * 3 + .seconds(60)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        writeFindings(reporter) + retentionFindings(reporter)
    }

    private func retentionFindings(_ reporter: ReportingNode) -> [Finding] {
        guard let retentionFailure else { return [] }
        return [
            Finding(
                .backupRetentionFailed, .notice,
                "\(reporter.node) can't delete expired backups in \(destination): \(retentionFailure).",
                on: [reporter.node], [Evidence("place", destination)],
                effect: "New backups are still written, but old ones accumulate.",
                next: "journalctl -u parley | grep 'expired backups'  # on \(reporter.node)")
        ]
    }

    private func writeFindings(_ reporter: ReportingNode) -> [Finding] {
        let wait = age ?? uptime
        guard failure != nil || isOverdue || isLagging else { return [] }
        let last =
            age.map { "the last backup is \(formatDuration($0)) old" }
            ?? "no backup has been written since the node started"
        let delay: String =
            isOverdue
            ? "\(reporter.node) should write a backup every \(formatDuration(interval)), but \(last)."
            : "\(reporter.node) has not copied writes to \(destination) for \(formatDuration(lag))."
        let detail: String =
            failure.map { "\(reporter.node) could not write a backup to \(destination): \($0); \(last)." }
            ?? delay
        let loss: String =
            lag == .zero
            ? "the backups have all writes so far"
            : "the loss of all disks would cost up to \(formatDuration(lag)) of writes"
        return [
            Finding(
                failure != nil ? .backupFailed : .backupOverdue, .warning, detail, on: [reporter.node],
                since: reporter.ago(failure != nil || isOverdue ? wait : min(lag, uptime)),
                [
                    Evidence("place", destination), Evidence("last_backup", age.map { reporter.ago($0) }),
                    Evidence("interval_ms", interval), Evidence("lag_ms", lag),
                ],
                effect: "Clients are not affected; \(loss).",
                next: "parley backup take parley.backup --endpoints \(reporter.url)")
        ]
    }
}
