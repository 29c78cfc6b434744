import Primitives

/// What the transport knows about one peer: what waits for it, and whether it is worth trying.
struct Peer {
    struct Batch {
        let number: UInt64
        let url: String
        let body: [UInt8]
    }

    /// Where it is.
    private(set) var route = Route()
    /// Transfers under way to this peer.
    var inFlight = 0
    /// Until when batches fail at once, because connecting failed.
    private(set) var restsUntil = Instant.zero
    private var rest = Instant.Span.zero
    private var queue: [Batch] = []
    /// The first batch of the queue; those before it are gone.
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

    /// Connecting failed: each failure in a row doubles the rest.
    mutating func becomeUnreachable(at now: Instant, _ limits: PeerTransport.Limits) {
        // Several transfers fail together; only the first of them counts.
        guard restsUntil <= now else { return }
        rest = rest == .zero ? limits.retryAtLeast : min(rest + rest, limits.retryAtMost)
        restsUntil = now + rest
        route.turn()
    }

    /// The peer was found at these addresses, or again there.
    mutating func locate(_ addresses: [String], of place: String) {
        // What failed at another address says nothing about this one.
        if route.replace(with: addresses, of: place) { becomeReachable() }
    }

    /// Somebody else answered.
    mutating func becomeMistaken() { route.turn() }

    /// The peer was reached.
    mutating func becomeReachable() {
        rest = .zero
        restsUntil = .zero
    }
}

/// The addresses that a peer's name stands for, and which of them is in use.
struct Route {
    /// How many are kept.
    static let limit = 8

    private var place = ""
    private var addresses: [String] = []
    private var current = 0

    /// Whether there is any.
    var isKnown: Bool { !addresses.isEmpty }

    /// Where to connect; nil if that is what the URL says, which costs libcurl less.
    var address: String? {
        if isPlanted(.transportLooksUp) { return nil }
        guard isKnown, addresses[current] != place else { return nil }
        return addresses[current]
    }

    /// Goes on with the address in use if it is still among them; true if another is in use now.
    mutating func replace(with found: [String], of place: String) -> Bool {
        let used = isKnown ? addresses[current] : nil
        self.place = place
        addresses = Array(found.prefix(Self.limit))
        let kept = addresses.firstIndex { $0 == used }
        current = kept ?? 0
        return kept == nil
    }

    /// The address in use does not lead to the peer: the next one may.
    mutating func turn() { if isKnown { current = (current + 1) % addresses.count } }
}

/// How a transfer gets on, by looks at it from time to time.
struct Motion {
    /// When it last moved, as far as is known.
    private var since: Instant
    private var last: Int64?

    init(at now: Instant) { since = now }

    /// Takes in a look, which gives a number that changes while the transfer moves; true if it has stood
    /// still for `limit`.
    mutating func hasStopped(_ look: Int64, for limit: Instant.Span, at now: Instant) -> Bool {
        if isPlanted(.endsMovingBatch) { last = look }
        if let last, last != look { since = now }
        last = look
        return now - since >= limit
    }
}

/// A large resource that is pulled in ranges.
struct Fetch {
    let id: UInt64
    let peer: NodeID
    let url: String
    /// Where the next range begins.
    var offset: UInt64
    /// How many bytes may still come.
    var left: UInt64
    /// The size of the whole resource, once a range has told it.
    var total: UInt64?
    /// How many bytes the next range asks for: what the line carries in about a second, so that the owner
    /// hears of each soon, and a broken connection costs little.
    private(set) var chunk: Int
    private var askedAt = Instant.zero

    static let leastChunk = 64 * 1024

    init(id: UInt64, peer: NodeID, url: String, offset: UInt64, left: UInt64, limits: PeerTransport.Limits) {
        (self.id, self.peer, self.url) = (id, peer, url)
        (self.offset, self.left) = (offset, left)
        chunk = min(256 * 1024, limits.fetchChunk)
    }

    mutating func ask(at now: Instant) { askedAt = now }

    /// A whole range has come.
    mutating func pace(at now: Instant, _ limits: PeerTransport.Limits) {
        let took = now - askedAt
        if took > .seconds(1) { chunk = max(chunk / 2, min(Self.leastChunk, limits.fetchChunk)) }
        if took < .milliseconds(250) { chunk = min(chunk * 2, limits.fetchChunk) }
    }

    /// The first byte, the last byte and the size of `bytes 0-99/1000` (RFC 9110, section 14.4).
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
