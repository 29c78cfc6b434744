package import Primitives

/// The recent delays of a node that lacks CPU time.
package struct StarvationStats: DiagnosticCheck {
    private let delays: Int
    private let total: Instant.TimeAmount

    package init(delays: Int, total: Instant.TimeAmount) {
        self.delays = delays
        self.total = total
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .nodeStarved, .warning,
                "\(reporter.node) lacks CPU time: within 10 s, it was delayed \(delays) times, "
                    + "for \(formatDuration(total)) in all.",
                on: [reporter.node], [Evidence("delays", delays), Evidence("total_ms", total)],
                effect: "The node's clients are slow. Faster nodes take over the groups that it leads.",
                next: "vmstat 1 5  # on \(reporter.node): check for a CPU quota, CPU steal or swapping")
        ]
    }
}
