package import Primitives

/// Requests rejected in the last minute because of a server-side condition or failed authentication.
package struct RejectionStats: DiagnosticCheck {
    /// The minimum number of rejected requests that produces a finding. Fewer are normal, because every
    /// election causes a few rejections.
    private static let threshold = 10

    private let counts: [String: Int]

    /// `counts` is keyed by problem code.
    package init(counts: [String: Int]) { self.counts = counts }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let sorted = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let sum = counts.values.reduce(0, +)
        guard sum >= Self.threshold, let first = sorted.first else { return [] }
        let reasons = sorted.map { "\($0.value) with \($0.key)" }
        return [
            Finding(
                .clientsRefused, .warning,
                "\(reporter.node) rejected \(sum) requests in the last minute: \(formatList(reasons)).",
                on: [reporter.node], sorted.map { Evidence($0.key, $0.value) },
                effect: "These requests are lost unless their clients retry.",
                next: "curl \(reporter.url)/problems/\(first.key)")
        ]
    }
}

/// Watches whose clients read too slowly.
package struct WatcherStats: DiagnosticCheck {
    private let behind, open: Int
    private let span: Instant.TimeAmount

    /// `open` is the number of open watches, and `behind` the number that are lagging. `span` is how long
    /// there has continuously been at least one lagging watch.
    package init(behind: Int, open: Int, for span: Instant.TimeAmount) {
        (self.behind, self.open, self.span) = (behind, open, span)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard behind > 0, span >= .seconds(10) else { return [] }
        return [
            Finding(
                .watchersBehind, .warning,
                "\(behind) of \(open) watches on \(reporter.node) are not keeping up with the changes.",
                on: [reporter.node], since: reporter.ago(span),
                [Evidence("behind", behind), Evidence("open", open)],
                effect:
                    """
                    The clients of these watches see changes late. A watch ends if the next revision that it \
                    needs is compacted.
                    """,
                next: "curl -s \(reporter.url)/metrics | grep parley_watch")
        ]
    }
}
