package import Primitives

/// A closed replica whose last writes could not be copied to the scheduled backups.
package struct FinalBackupStats: DiagnosticCheck {
    private let directory: String
    private let destination: String
    private let failure: String
    /// The time since the first attempt.
    private let age: Instant.TimeAmount

    package init(directory: String, destination: String, failure: String, age: Instant.TimeAmount) {
        self.directory = directory
        self.destination = destination
        self.failure = failure
        self.age = age
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .backupFailed, .warning,
                "\(reporter.node) could not copy the last writes in \(directory) to \(destination): "
                    + "\(failure).",
                on: [reporter.node], since: reporter.ago(age), [Evidence("place", destination)],
                effect:
                    "A restore may lack these writes. The node keeps the directory, and retries.",
                next: "journalctl -u parley | grep 'last writes'  # on \(reporter.node)")
        ]
    }
}
