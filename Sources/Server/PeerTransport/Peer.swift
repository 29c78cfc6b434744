import Primitives

/// The transport's state for one peer: its queue of batches (request bodies of protocol frames), its
/// addresses and its connection backoff.
struct Peer {
    struct Batch {
        let number: UInt64
        let url: String
        let body: [UInt8]
    }

    private(set) var route = Route()
    /// The number of transfers in flight to this peer.
    var inFlight = 0
    /// The end of the backoff after a failed connection attempt. Until then, sends to this peer fail
    /// immediately.
    private(set) var backoffUntil = Instant.zero
    private var backoff = Instant.TimeAmount.zero
    private var queue: [Batch] = []
    /// The index of the first queued batch. Earlier entries have been dequeued.
    private var head = 0
    private(set) var queuedBytes = 0

    var queuedCount: Int { queue.count - head }

    mutating func enqueue(_ batch: Batch) {
        queue.append(batch)
        queuedBytes += batch.body.count
    }

    mutating func dequeue() -> Batch? {
        guard head < queue.count else { return nil }
        let batch = queue[head]
        queuedBytes -= batch.body.count
        head += 1
        if head == queue.count {
            queue.removeAll(keepingCapacity: true)
            head = 0
        } else if head >= 64 {
            queue.removeFirst(head)
            head = 0
        }
        return batch
    }

    /// Records a connection failure. Each consecutive failure doubles the backoff.
    mutating func markUnreachable(at now: Instant, _ limits: PeerTransport.Limits) {
        // When a peer is down, all concurrent transfers to it fail together. Increase the backoff only for
        // the first of those failures.
        guard backoffUntil <= now else { return }
        backoff = backoff == .zero ? limits.minBackoff : min(backoff + backoff, limits.maxBackoff)
        backoffUntil = now + backoff
        route.rotate()
    }

    /// Updates the peer's resolved addresses.
    mutating func setAddresses(_ addresses: [String], of authority: String) {
        // If the address in use has changed, reset the backoff, because it was caused by failures at the old
        // address.
        if route.replace(with: addresses, of: authority) { markReachable() }
    }

    /// Switches to the next address, because a different node responded at the current one.
    mutating func markMisdirected() { route.rotate() }

    /// Resets the backoff.
    mutating func markReachable() {
        backoff = .zero
        backoffUntil = .zero
    }
}

/// The resolved addresses of a peer, and the one in use.
struct Route {
    /// The maximum number of addresses.
    static let limit = 8

    private var authority = ""
    private var addresses: [String] = []
    private var current = 0

    /// Whether there is at least one address.
    var isKnown: Bool { !addresses.isEmpty }

    /// The address to connect to, or nil if it equals the host and port in the peer's URL. Nil spares libcurl
    /// the cost of an address override.
    var address: String? {
        if isPlanted(.transportLooksUp) { return nil }
        guard isKnown, addresses[current] != authority else { return nil }
        return addresses[current]
    }

    /// Replaces the addresses, and keeps using the current one if it is still listed. Returns true if the
    /// address in use changed.
    mutating func replace(with found: [String], of authority: String) -> Bool {
        let used = isKnown ? addresses[current] : nil
        self.authority = authority
        addresses = Array(found.prefix(Self.limit))
        let retained = addresses.firstIndex { $0 == used }
        current = retained ?? 0
        return retained == nil
    }

    /// Switches to the next address after a failure.
    mutating func rotate() { if isKnown { current = (current + 1) % addresses.count } }
}

/// Detects a stalled transfer by sampling its progress.
struct StallDetector {
    /// When progress was last observed.
    private var since: Instant
    private var last: Int64?

    init(at now: Instant) { since = now }

    /// Records a sample of the progress counter. Returns true if it has not changed for `limit`.
    mutating func isStalled(_ progress: Int64, for limit: Instant.TimeAmount, at now: Instant) -> Bool {
        if isPlanted(.endsMovingBatch) { last = progress }
        if let last, last != progress { since = now }
        last = progress
        return now - since >= limit
    }
}

/// A download of a large resource in ranges.
struct Fetch {
    let id: UInt64
    let peer: NodeID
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
        id: UInt64, peer: NodeID, url: String, offset: UInt64, remaining: UInt64, limits: PeerTransport.Limits
    ) {
        (self.id, self.peer, self.url) = (id, peer, url)
        (self.offset, self.remaining) = (offset, remaining)
        chunk = min(256 * 1024, limits.fetchChunk)
    }

    mutating func markRequested(at now: Instant) { requestedAt = now }

    /// Adjusts the range size after a range has arrived.
    mutating func adjustChunkSize(at now: Instant, _ limits: PeerTransport.Limits) {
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
