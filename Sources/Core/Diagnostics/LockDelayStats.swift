/// The locks that wait for the holders from before a restore, or from a deleted namespace.
package struct LockDelayStats: DiagnosticCheck {
    private let delays: String

    package init(delays: String) { self.delays = delays }

    package func findings(by _: ReportingNode) -> [Finding] {
        [
            Finding(
                .locksDelayed, .notice, "After a restore or a deletion, \(delays).",
                effect: "Requests for these locks wait or fail, because earlier clients may still hold them.",
                next: "curl -X DELETE URL/locks/restore-delay  # in each store, once those have stopped")
        ]
    }
}
