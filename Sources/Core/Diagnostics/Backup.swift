package import Primitives

/// How the backups are that a node keeps.
package struct BackupFigures: Judged {
    private let place: String
    private let interval: Instant.Span
    /// Why the last one could not be written; nil if it could.
    private let failure: String?
    /// How long ago the last one was written; nil: none since the node started.
    private let age: Instant.Span?
    private let uptime: Instant.Span
    /// Why expired backups could not be deleted; nil if they could.
    private let retentionFailure: String?

    /// Backups in a place.
    package init(
        place: String, interval: Instant.Span, failure: String?, age: Instant.Span?, uptime: Instant.Span,
        retentionFailure: String? = nil
    ) {
        (self.place, self.interval, self.failure) = (place, interval, failure)
        (self.age, self.uptime, self.retentionFailure) = (age, uptime, retentionFailure)
    }

    /// Whether the next one is late by more than it may take to write.
    package var isOverdue: Bool { (age ?? uptime) > interval + interval + .seconds(60) }

    package func findings(by witness: Witness) -> [Finding] { writing(witness) + retention(witness) }

    private func retention(_ witness: Witness) -> [Finding] {
        guard let retentionFailure else { return [] }
        return [
            Finding(
                .backupRetentionFailed, .notice,
                "\(witness.node) can't delete expired backups in \(place): \(retentionFailure).",
                on: [witness.node], [Fact("place", place)],
                effect: "Backups go on, and accumulate unless a lifecycle rule expires them.",
                next: "journalctl -u parley | grep 'expired backups'  # on \(witness.node)")
        ]
    }

    private func writing(_ witness: Witness) -> [Finding] {
        let wait = age ?? uptime
        guard failure != nil || isOverdue else { return [] }
        let last = age.map { "the last one is \(words($0)) old" } ?? "there was none since it started"
        let detail =
            failure.map { "\(witness.node) could not write a backup to \(place): \($0); \(last)." }
            ?? "\(witness.node) is to write a backup every \(words(interval)), and \(last)."
        return [
            Finding(
                failure != nil ? .backupFailed : .backupOverdue, .warning, detail, on: [witness.node],
                since: witness.ago(wait),
                [
                    Fact("place", place), Fact("last_backup", age.map { witness.ago($0) }),
                    Fact("interval_ms", interval),
                ],
                effect: "Clients notice nothing; what was written since is lost if all disks are.",
                next: "parley backup take parley.backup --endpoints \(witness.url)")
        ]
    }
}
