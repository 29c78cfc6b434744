/// The ways in which a cluster's backups may lack a namespace although no backup has failed.
package struct BackupSettingStats: DiagnosticCheck {
    /// How this node's options differ from the cluster's setting.
    package var difference: String?
    /// The stores of which no running node has a replica, so that none reports their lag.
    package var unreported: [String] = []

    package init(difference: String? = nil, unreported: [String] = []) {
        self.difference = difference
        self.unreported = unreported
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let differing: Finding? = difference.map {
            Finding(
                .backupSettingDiffers, .warning, "\(reporter.node) \($0).", on: [reporter.node], [],
                effect: "A restore needs the files of all nodes in one location, and the key of each.",
                next: "systemctl restart parley  # on \(reporter.node), with the cluster's --backup-* options"
            )
        }
        let unknown: Finding = Finding(
            .backupOverdue, .warning,
            "The backups of \(formatList(unreported)) may lack writes: no node with a replica is running.",
            [],
            effect: "The loss of those nodes' disks may cost their last writes.", next: "parley members")
        return [differing, unreported.isEmpty ? nil : unknown].compactMap { $0 }
    }
}
