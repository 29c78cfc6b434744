import Primitives

/// Limits the log lines about TLS failures: each line once a minute, and 20 a minute in all.
struct FailureLog {
    private static let window = Instant.Span.seconds(60)
    private static let maxLines = 20

    private let write: @Sendable (String) -> Void
    private var written: Set<String> = []
    private var windowEnd = Instant.zero

    init(_ write: @escaping @Sendable (String) -> Void) { self.write = write }

    mutating func log(_ line: String, at now: Instant) {
        if now >= windowEnd { (written, windowEnd) = ([], now + Self.window) }
        guard written.count < Self.maxLines, written.insert(line).inserted else { return }
        write(
            written.count < Self.maxLines ? line : line + "; further TLS failures this minute are not logged")
    }
}
