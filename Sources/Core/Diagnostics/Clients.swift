package import Primitives

/// Requests rejected in the last minute because of a server-side condition or failed authentication.
package struct RefusalFigures: Judged {
    /// The minimum count that is reported. Every election causes a few rejections.
    private static let many = 10

    private let counts: [String: Int]

    /// `counts` is keyed by problem code.
    package init(counts: [String: Int]) { self.counts = counts }

    package func findings(by witness: Witness) -> [Finding] {
        let sorted = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let sum = counts.values.reduce(0, +)
        guard sum >= Self.many, let first = sorted.first else { return [] }
        let reasons = sorted.map { "\($0.value) with \($0.key)" }
        return [
            Finding(
                .clientsRefused, .warning,
                "\(witness.node) rejected \(sum) requests in the last minute: \(list(reasons)).",
                on: [witness.node], sorted.map { Fact($0.key, $0.value) },
                effect: "These requests are lost unless their clients retry.",
                next: "curl \(witness.url)/problems/\(first.key)")
        ]
    }
}

/// Watches whose clients read too slowly.
package struct WatcherFigures: Judged {
    private let behind, open: Int
    private let span: Instant.Span

    /// `behind` of the `open` watches are lagging, and at least one has been lagging throughout `span`.
    package init(behind: Int, open: Int, for span: Instant.Span) {
        (self.behind, self.open, self.span) = (behind, open, span)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard behind > 0, span >= .seconds(10) else { return [] }
        return [
            Finding(
                .watchersBehind, .warning,
                "\(behind) of \(open) watches on \(witness.node) are not keeping up with the changes.",
                on: [witness.node], since: witness.ago(span), [Fact("behind", behind), Fact("open", open)],
                effect:
                    "Their clients see changes late, and a watch ends if its next revision is compacted.",
                next: "curl -s \(witness.url)/metrics | grep parley_watch")
        ]
    }
}
