/// The records that a node could not write to its audit log within the last minute.
package struct AuditLogStats: DiagnosticCheck {
    private let lost: Int

    package init(lost: Int) { self.lost = lost }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard lost > 0 else { return [] }
        return [
            Finding(
                .auditRecordsLost, .warning,
                "\(reporter.node) could not write all records to its audit log within the last minute.",
                on: [reporter.node], [Evidence("lost", lost)],
                effect: "Requests are served, but the audit log omits some of them.",
                next: "journalctl -u parley | grep 'audit log'  # on \(reporter.node)")
        ]
    }
}
