/// The backups of other clusters, such as a rehearsal or a clone, in a cluster's location.
package struct SharedLocationStats: DiagnosticCheck {
    private let destination: String
    private let histories: [String]

    package init(destination: String, histories: [String]) {
        self.destination = destination
        self.histories = histories
    }

    package var detail: String {
        "\(destination) has the backups of another history (\(formatList(histories))), which "
            + "this cluster does not continue"
    }

    package func findings(by _: ReportingNode) -> [Finding] {
        guard !histories.isEmpty else { return [] }
        return [
            Finding(
                .backupLocationShared, .warning, "\(detail).", [Evidence("place", destination)],
                effect: "If this cluster has replaced a lost one, it lacks that data. The other backups are "
                    + "kept, and a restore needs --history.",
                next: "parley backup list \(destination)  # then restore, or choose another --backup-to")
        ]
    }
}
