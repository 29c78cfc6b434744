package import Primitives

/// Requests that were refused within the last minute for no fault of theirs, or because nobody knows who sent
/// them.
package struct RefusalFigures: Judged {
    /// From so many on somebody should know. A few come with each election.
    private static let many = 10

    private let counts: [String: Int]

    /// How many there were, by their problem codes.
    package init(counts: [String: Int]) { self.counts = counts }

    package func findings(by witness: Witness) -> [Finding] {
        let sorted = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let sum = counts.values.reduce(0, +)
        guard sum >= Self.many, let first = sorted.first else { return [] }
        let reasons = sorted.map { "\($0.value) with \($0.key)" }
        return [
            Finding(
                .clientsRefused, .warning,
                "\(witness.node) refused \(sum) requests within the last minute: \(list(reasons)).",
                on: [witness.node], sorted.map { Fact($0.key, $0.value) },
                effect: "Clients that don't try again have lost these requests.",
                next: "curl \(witness.url)/problems/\(first.key)")
        ]
    }
}

/// Streams of changes whose clients don't read them.
package struct WatcherFigures: Judged {
    private let behind, open: Int
    private let span: Instant.Span

    /// So many of those that are open are behind, and some were all the time for so long.
    package init(behind: Int, open: Int, for span: Instant.Span) {
        (self.behind, self.open, self.span) = (behind, open, span)
    }

    package func findings(by witness: Witness) -> [Finding] {
        guard behind > 0, span >= .seconds(10) else { return [] }
        return [
            Finding(
                .watchersBehind, .warning,
                "\(behind) of \(open) watches on \(witness.node) don't keep up with the changes.",
                on: [witness.node], since: witness.ago(span), [Fact("behind", behind), Fact("open", open)],
                effect:
                    "Their clients learn late of changes; a watch ends if its next change is compacted away.",
                next: "curl -s \(witness.url)/metrics | grep parley_watch")
        ]
    }
}
