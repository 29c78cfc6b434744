package import Primitives

/// The status of a node's scheduled backups.
package struct BackupFigures: Judged {
    private let place: String
    private let interval: Instant.Span
    /// The reason why the last backup failed, or nil if it succeeded.
    private let failure: String?
    /// The age of the last backup, or nil if none was written since the node started.
    private let age: Instant.Span?
    private let uptime: Instant.Span
    /// The reason why expired backups could not be deleted, or nil if there was no failure.
    private let retentionFailure: String?

    package init(
        place: String, interval: Instant.Span, failure: String?, age: Instant.Span?, uptime: Instant.Span,
        retentionFailure: String? = nil
    ) {
        (self.place, self.interval, self.failure) = (place, interval, failure)
        (self.age, self.uptime, self.retentionFailure) = (age, uptime, retentionFailure)
    }

    /// Whether the next backup is late by more than the time allowed for writing it.
    package var isOverdue: Bool { (age ?? uptime) > interval + interval + .seconds(60) }

    package func findings(by witness: Witness) -> [Finding] { writing(witness) + retention(witness) }

    private func retention(_ witness: Witness) -> [Finding] {
        guard let retentionFailure else { return [] }
        return [
            Finding(
                .backupRetentionFailed, .notice,
                "\(witness.node) can't delete expired backups in \(place): \(retentionFailure).",
                on: [witness.node], [Fact("place", place)],
                effect: "Backups continue, and accumulate unless a lifecycle rule expires them.",
                next: "journalctl -u parley | grep 'expired backups'  # on \(witness.node)")
        ]
    }

    private func writing(_ witness: Witness) -> [Finding] {
        let wait = age ?? uptime
        guard failure != nil || isOverdue else { return [] }
        let last = age.map { "the last one is \(words($0)) old" } ?? "there has been none since it started"
        let detail =
            failure.map { "\(witness.node) could not write a backup to \(place): \($0); \(last)." }
            ?? "\(witness.node) should write a backup every \(words(interval)), but \(last)."
        return [
            Finding(
                failure != nil ? .backupFailed : .backupOverdue, .warning, detail, on: [witness.node],
                since: witness.ago(wait),
                [
                    Fact("place", place), Fact("last_backup", age.map { witness.ago($0) }),
                    Fact("interval_ms", interval),
                ],
                effect:
                    "Clients are not affected, but writes since the last backup are lost if all disks fail.",
                next: "parley backup take parley.backup --endpoints \(witness.url)")
        ]
    }
}
