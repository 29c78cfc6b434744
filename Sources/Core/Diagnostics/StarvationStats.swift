package import Primitives

/// The delays of a node's event loop in the last minute. Many short ones show a process that lacks CPU time.
package struct StarvationStats: DiagnosticCheck {
    private static let minDelays: Int = 20
    private static let minTotal: Instant.TimeAmount = .seconds(10)

    private let delays: Int
    private let total: Instant.TimeAmount

    package init(delays: Int, total: Instant.TimeAmount) {
        self.delays = delays
        self.total = total
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard delays >= Self.minDelays, total >= Self.minTotal else { return [] }
        return [
            Finding(
                .nodeStarved, .warning,
                "\(reporter.node) lacks CPU time: within the last minute, it was delayed \(delays) times, "
                    + "for \(formatDuration(total)) in all.",
                on: [reporter.node], [Evidence("delays", delays), Evidence("total_ms", total)],
                effect: "The node's clients are slow, and so are all clients of the groups that it leads.",
                next: "vmstat 1 5  # on \(reporter.node): check for a CPU quota, CPU steal or swapping")
        ]
    }
}
