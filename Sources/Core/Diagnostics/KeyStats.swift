package import Primitives

/// A key that was recently written far more often than other keys, or was written with large values.
package struct KeyStats: DiagnosticCheck {
    /// The size from which a value counts as large, in bytes.
    package static let largeValueBytes = 256 << 10

    /// Set for a key outside `default`. It is not named, because the reader may lack access to its namespace.
    package var namespace: String?
    private let key: String
    private let writes, total, bytes: Int
    private let span: Instant.TimeAmount

    /// `total` is the number of recent changes to all keys, made within `span`. `writes` is the number of
    /// changes to this key, and `bytes` is the size of its largest value.
    package init(key: String, writes: Int, total: Int, bytes: Int, span: Instant.TimeAmount) {
        (self.key, self.writes, self.total, self.bytes, self.span) = (key, writes, total, bytes, span)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let subject: String = namespace.map { "A key in the namespace '\($0)'" } ?? "The key '\(key)'"
        let evidence = [
            namespace.map { Evidence("namespace", $0) } ?? Evidence("key", key), Evidence("writes", writes),
            Evidence("of", total), Evidence("span_ms", span), Evidence("bytes", bytes),
        ]
        let watched: String = namespace.map { "--prefix '' --ns \(shellQuoted($0))" } ?? shellQuoted(key)
        let next = "parley watch \(watched) --endpoints \(reporter.url)"
        var found: [Finding] = []
        if writes >= 1_000, writes * 2 >= total, span <= .seconds(60) {
            found.append(
                Finding(
                    .hotKey, .notice,
                    "\(subject) was written \(writes) times within \(formatDuration(span)), at "
                        + "least as often as all other keys combined.",
                    evidence,
                    effect:
                        """
                        Every version of the key is written to all disks, stored until compaction, and \
                        sent to the key's watchers.
                        """,
                    next: next))
        }
        if bytes >= Self.largeValueBytes, writes >= 10 {
            found.append(
                Finding(
                    .bigValues, .notice,
                    "\(subject) was written \(writes) times within \(formatDuration(span)), "
                        + "with values up to \(formatBytes(bytes)).", evidence,
                    effect:
                        """
                        Smaller writes wait behind these large values on every disk and network link, and \
                        old versions use space until compaction.
                        """,
                    next: next))
        }
        return found
    }
}
