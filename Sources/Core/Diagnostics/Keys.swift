package import Primitives

/// A key that was written lately far more often than others, or with large values.
package struct KeyFigures: Judged {
    /// From here on a value is large, in bytes.
    package static let large = 256 << 10

    /// The key, as text.
    private let key: String
    private let writes, all, bytes: Int
    private let span: Instant.Span

    /// Of the `all` last changes, within this time, `writes` were made to this key, with values of up to so
    /// many bytes.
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
                    "The key '\(key)' was written \(writes) times within \(words(span)), "
                        + "as often as all others.",
                    facts,
                    effect: "Each version goes to all disks, into the history and to whoever watches it.",
                    next: next))
        }
        if bytes >= Self.large, writes >= 10 {
            found.append(
                Finding(
                    .bigValues, .notice,
                    "The key '\(key)' was written \(writes) times within \(words(span)), with values up to "
                        + "\(size(bytes)).", facts,
                    effect: "Smaller writes wait behind them on every disk and line, and the history grows.",
                    next: next))
        }
        return found
    }
}
