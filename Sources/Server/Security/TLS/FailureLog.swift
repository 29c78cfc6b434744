import Primitives

/// Rate-limits log lines about TLS failures to one per minute for each distinct line, and 20 per minute in
/// total.
struct FailureLog {
    private static let window = Instant.TimeAmount.seconds(60)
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
