/// The locks that wait for the holders from before a restore, or from a deleted namespace.
package struct LockDelayStats: DiagnosticCheck {
    private let delays: String

    package init(delays: String) { self.delays = delays }

    static func command(at store: String) -> String {
        "curl -X DELETE \(store)/locks/restore-delay  # once the earlier holders have stopped"
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .locksDelayed, .notice, "After a restore or a deletion, \(delays).",
                effect: "Requests for these locks wait or fail, because earlier clients may still hold them.",
                next: Self.command(at: reporter.url))
        ]
    }
}
