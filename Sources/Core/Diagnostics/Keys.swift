package import Primitives

/// A key that was recently written far more often than others, or with large values.
package struct KeyFigures: Judged {
    /// The size from which a value counts as large, in bytes.
    package static let large = 256 << 10

    private let key: String
    private let writes, all, bytes: Int
    private let span: Instant.Span

    /// Of the last `total` changes, made within `span`, `writes` were to this key, with values of up to
    /// `bytes` bytes.
    package init(key: String, writes: Int, all: Int, bytes: Int, span: Instant.Span) {
        (self.key, self.writes, self.all, self.bytes, self.span) = (key, writes, all, bytes, span)
    }

    package func findings(by witness: Witness) -> [Finding] {
        let facts = [
            Fact("key", key), Fact("writes", writes), Fact("of", all), Fact("span_ms", span),
            Fact("bytes", bytes),
        ]
        let next = "parley watch \(quoted(key)) --endpoints \(witness.url)"
        var found: [Finding] = []
        if writes >= 1_000, writes * 2 >= all, span <= .seconds(60) {
            found.append(
                Finding(
                    .hotKey, .notice,
                    "The key '\(key)' was written \(writes) times within \(words(span)), at least as "
                        + "often as all other keys combined.",
                    facts,
                    effect:
                        """
                        Every version is written to all disks, kept in the history and sent to the key's \
                        watchers.
                        """,
                    next: next))
        }
        if bytes >= Self.large, writes >= 10 {
            found.append(
                Finding(
                    .bigValues, .notice,
                    "The key '\(key)' was written \(writes) times within \(words(span)), with values up to "
                        + "\(size(bytes)).", facts,
                    effect: "Smaller writes queue behind them on every disk and link, and the history grows.",
                    next: next))
        }
        return found
    }
}
