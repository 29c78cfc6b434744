import Primitives

/// A download of a large resource in ranges.
struct Fetch {
    let id: UInt64
    let node: NodeID
    let url: String
    /// The offset of the next range.
    var offset: UInt64
    /// The number of bytes that may still be downloaded.
    var remaining: UInt64
    /// The size of the whole resource, once a response has reported it.
    var total: UInt64?
    /// The number of bytes to request in the next HTTP range. It is adjusted to about one second of the
    /// link's throughput, so that progress is reported steadily and a broken connection wastes little.
    private(set) var chunk: Int
    private var requestedAt = Instant.zero

    static let minChunk = 64 * 1024

    init(
        id: UInt64, node: NodeID, url: String, offset: UInt64, remaining: UInt64, limits: PeerLimits
    ) {
        (self.id, self.node, self.url) = (id, node, url)
        (self.offset, self.remaining) = (offset, remaining)
        chunk = min(256 * 1024, limits.fetchChunk)
    }

    mutating func markRequested(at now: Instant) { requestedAt = now }

    /// Adjusts the range size after a range has arrived.
    mutating func adjustChunkSize(at now: Instant, _ limits: PeerLimits) {
        let elapsed = now - requestedAt
        if elapsed > .seconds(1) { chunk = max(chunk / 2, min(Self.minChunk, limits.fetchChunk)) }
        if elapsed < .milliseconds(250) { chunk = min(chunk * 2, limits.fetchChunk) }
    }

    /// Parses a `Content-Range` value such as `bytes 0-99/1000` (RFC 9110, section 14.4).
    static func parse(contentRange text: String) -> (first: UInt64, last: UInt64, total: UInt64)? {
        let parts = text.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, parts[0].lowercased() == "bytes" else { return nil }
        let numbers = parts[1].split(whereSeparator: { $0 == "-" || $0 == "/" }).map { UInt64($0) }
        guard numbers.count == 3, let first = numbers[0], let last = numbers[1], let total = numbers[2],
            first <= last, last < total
        else { return nil }
        return (first, last, total)
    }
}
