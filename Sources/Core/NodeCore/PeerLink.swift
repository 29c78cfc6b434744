// One node's dealings with one other: what waits to be told, what is on its way, what was heard.
import Consensus
public import Primitives
public import Replication
import Wire

/// The node's dealings with one peer.
public struct PeerLink: Sendable {
    /// A request of the peer that is not answered yet.
    struct Held {
        var id: PeerRequestID
        var since: Instant
        /// The answer waits until this much is on disk, so that it can tell so.
        var releaseAfter: UInt64
        var wantsJSON: Bool
    }

    /// Bounds on one link.
    struct Limits {
        /// Requests under way at a time: while they are, messages gather for the next one. A hand-over has
        /// one more.
        var inFlight = 3
        /// How long a request of the peer may be held for the sake of an answer that carries more.
        var hold = Instant.Span.milliseconds(5)
        /// Messages that may wait; beyond, the oldest consensus messages are dropped, which Raft tolerates.
        var outbox = 8192
        /// Bytes of messages in one request over a fast line.
        var batchBytes = 4 << 20
        /// Beyond how many bytes a request is large.
        var large = 128 << 10
        /// The same where requests take longer than ``slow``: there each that is in vain holds up others.
        var largeIfSlow = 16 << 10
        var slow = Instant.Span.milliseconds(100)
        /// How long the entries of a request that is large only there are not sent again: of several
        /// connections over a thin line one may get nothing for seconds.
        var trust = Instant.Span.milliseconds(700)
        /// How long the peer may take to acknowledge what is large before it is sent again.
        var acknowledgement = Instant.Span.seconds(2)
        /// How many later batches of the peer may have come before a hand-over that still counts.
        var handOverLateness: UInt64 = 8
    }

    package let id: NodeID
    let limits = Limits()
    /// Messages that wait to be sent.
    public private(set) var outbox: [PeerMessage] = []
    /// That the peer is to take over, where that must not wait behind anything.
    private var handOver: PeerMessage?
    private(set) var held: [Held] = []
    private(set) var inFlight: [UInt64: InFlight] = [:]
    /// How many of them are large.
    private var largeOnes = 0
    /// Large entries that have arrived, until when they need not be sent again: the peer acknowledges them
    /// when they are on its disk.
    private var arrived: [(entries: EntryRange, until: Instant)] = []
    /// When the peer last refused entries, since it lacks some that go before.
    private var refusedAt: Instant?
    private var lastBatch: UInt64 = 0
    private var seen = BatchWindow()
    /// Bytes of messages in the next request: about what the line carries in a second.
    private(set) var room: Int

    /// Messages handed to the peer.
    public private(set) var sent: UInt64 = 0
    /// Messages heard from it.
    public private(set) var received: UInt64 = 0
    /// Messages dropped unsent for want of room.
    public private(set) var dropped: UInt64 = 0
    /// Requests that got no answer.
    public private(set) var failures: UInt64 = 0
    /// Batches that had come before.
    public private(set) var duplicates: UInt64 = 0
    /// Smoothed time from a request to its answer; includes the peer's disk when it waits for that.
    public private(set) var roundTrip: Instant.Span?
    /// When it was last heard.
    public private(set) var lastHeard: Instant?
    /// When the last request was answered that took longer than ``Limits/slow``.
    private var lastSlow: Instant?
    /// When the last large request was answered that took over a second, and what it carried in one.
    private var lastThin: (at: Instant, bytes: Int)?

    /// About what the line carries in a second, if several large requests took longer than that. A minute
    /// later nobody knows whether it is still so.
    package func thinness(at now: Instant) -> Int? {
        guard room <= limits.batchBytes / 4, let lastThin, now - lastThin.at < .seconds(60) else {
            return nil
        }
        return lastThin.bytes
    }

    struct InFlight {
        var since: Instant
        /// Forwarded writes in it, to be given back if it certainly never arrived.
        var requests: [RequestID]
        var isLarge: Bool
        var bytes: Int
        /// The log entries in it, if it is large.
        var entries: [EntryRange]
        /// Until when they are not sent again.
        var trustedUntil: Instant
    }

    init(_ id: NodeID) {
        self.id = id
        room = limits.batchBytes
    }

    /// Whether the last request got no answer.
    public private(set) var isFailing = false
    /// Beyond how many bytes the next request is large.
    private var large: Int { roundTrip ?? .zero > limits.slow ? limits.largeIfSlow : limits.large }
    /// Whether there is room for messages that nobody repeats.
    public var hasRoomForNotes: Bool { outbox.count < limits.outbox / 2 }

    /// Puts a message in line. Answers the forwarded writes that had to be given up for want of room.
    mutating func enqueue(_ message: PeerMessage, at now: Instant) -> [RequestID] {
        // What takes long is not lost: sent again, it would take longer.
        if largeOnes > 0 || !arrived.isEmpty, let entries = EntryRange(message), isUnderWay(entries, at: now)
        {
            return []
        }
        if message.handsOver, isSlow(at: now) {
            handOver = message
            return []
        }
        outbox.append(message)
        guard outbox.count > limits.outbox else { return [] }
        let overflow = outbox.count / 2
        let given = outbox.prefix(overflow).flatMap(Self.forwardedRequests)
        outbox.removeFirst(overflow)
        dropped += UInt64(overflow)
        return given
    }

    /// Notes a batch of the peer; false if it was seen before.
    mutating func note(_ envelope: Envelope, at now: Instant) -> Bool {
        var isNew = seen.insert(envelope.batch, of: envelope.incarnation)
        if isPlanted(.takesBatchTwice) { isNew = true }
        guard isNew else {
            duplicates += 1
            return false
        }
        if largeOnes > 0 || !arrived.isEmpty, envelope.messages.contains(where: \.refusesEntries) {
            arrived = []
            refusedAt = now
        }
        received += UInt64(envelope.messages.count)
        isFailing = false
        lastHeard = now
        return true
    }

    /// Whether a message of the batch that was noted last is a hand-over from long ago. The leader has given
    /// that up, and would lose its office for nothing; or it repeats it with each heartbeat.
    func isOutdated(_ message: PeerMessage, of batch: UInt64) -> Bool {
        if isPlanted(.heedsLateHandOver) { return false }
        return message.handsOver && seen.lateness(of: batch) > limits.handOverLateness
    }

    mutating func hold(_ request: Held) { held.append(request) }

    /// Requests held in this turn wait until this much is on disk.
    mutating func scheduleHeld(after sequence: UInt64) {
        for place in held.indices where held[place].releaseAfter == .max {
            held[place].releaseAfter = sequence
        }
    }

    /// All of them, for the peer is none any more.
    mutating func releaseHeld() -> [Held] {
        defer { held = [] }
        return held
    }

    mutating func forget(_ id: PeerRequestID) { held.removeAll { $0.id == id } }

    /// When ``nextAnswer(durable:at:)`` may have something to do without anything else happening.
    var deadline: Instant { held.first.map { $0.since + limits.hold } ?? .never }

    /// The held request to be answered now, and with what; nil if none is ripe.
    mutating func nextAnswer(durable: UInt64, at now: Instant) -> (Held, [PeerMessage], batch: UInt64)? {
        guard
            let place = held.firstIndex(where: { $0.releaseAfter <= durable || now >= $0.since + limits.hold }
            )
        else { return nil }
        let request = held.remove(at: place)
        // Nobody tells whether an answer has arrived, so what is large waits for a request.
        return (request, takeMessages(areSmall: true).messages, nextBatch())
    }

    /// Messages to be sent in a request now; nil if there are none, too much is under way, or an answer is
    /// about to carry them.
    mutating func nextBatch(at now: Instant) -> (messages: [PeerMessage], batch: UInt64)? {
        if inFlight.count <= limits.inFlight, let message = handOver.take() {
            sent += 1
            return ([message], begin([message], bytes: message.encodedSizeHint, at: now))
        }
        guard !outbox.isEmpty, held.isEmpty, inFlight.count < limits.inFlight else { return nil }
        // The last place is for what is small, lest signs of life wait for a thin line. There one large
        // request follows the other: beside each other the later one may arrive first, and is refused.
        let isThin = room < limits.batchBytes
        let (messages, bytes) = takeMessages(areSmall: largeOnes >= (isThin ? 1 : limits.inFlight - 1))
        return messages.isEmpty ? nil : (messages, begin(messages, bytes: bytes, at: now))
    }

    /// Puts a request on the list of those under way, and answers its number.
    private mutating func begin(_ messages: [PeerMessage], bytes: Int, at now: Instant) -> UInt64 {
        let batch = nextBatch()
        let isLarge = bytes > large
        if isLarge { largeOnes += 1 }
        inFlight[batch] = InFlight(
            since: now, requests: messages.flatMap(Self.forwardedRequests), isLarge: isLarge,
            bytes: bytes, entries: isLarge ? messages.compactMap(EntryRange.init) : [],
            trustedUntil: bytes > limits.large ? .never : now + limits.trust)
        return batch
    }

    /// Takes a request off the list of those under way.
    private mutating func end(_ batch: UInt64) -> InFlight? {
        guard let request = inFlight.removeValue(forKey: batch) else { return nil }
        if request.isLarge { largeOnes -= 1 }
        return request
    }

    /// Whether the first of these entries is in a large request under way, waits behind it, or has arrived.
    private func isUnderWay(_ entries: EntryRange, at now: Instant) -> Bool {
        arrived.contains { $0.until > now && $0.entries.holdsBeginning(of: entries) }
            || inFlight.values.contains {
                $0.trustedUntil > now && $0.entries.contains { $0.holdsBeginning(of: entries) }
            }
            || outbox.contains { EntryRange($0)?.holdsBeginning(of: entries) ?? false }
    }

    /// A large request has ended after so long.
    private mutating func adapt(to span: Instant.Span, bytes: Int, at now: Instant) {
        if span > .seconds(1) {
            if isPlanted(.batchesIgnoreLine) { return }
            room = max(room / 2, limits.large)
            lastThin = (now, bytes * 1_000 / Int(span.milliseconds))
        }
        if span < .milliseconds(250) { room = min(room * 2, limits.batchBytes) }
    }

    mutating func answered(_ batch: UInt64, at now: Instant) {
        isFailing = false
        guard let request = end(batch) else { return }
        arrived.removeAll { $0.until <= now }
        if refusedAt.map({ $0 < request.since }) ?? true {
            arrived += request.entries.map { ($0, min(request.trustedUntil, now + limits.acknowledgement)) }
        }
        let sample = now - request.since
        if sample > limits.slow { lastSlow = now }
        if request.isLarge { adapt(to: sample, bytes: request.bytes, at: now) }
        guard let smoothed = roundTrip else {
            roundTrip = sample
            return
        }
        let change = (sample.nanoseconds - smoothed.nanoseconds) / 8
        roundTrip = Instant.Span(nanoseconds: smoothed.nanoseconds + change)
    }

    /// How long the oldest request under way has been waiting for its answer.
    func longestWait(at now: Instant) -> Instant.Span {
        inFlight.values.reduce(.zero) { max($0, now - $1.since) }
    }

    /// Whether requests take long at present.
    func isSlow(at now: Instant) -> Bool {
        longestWait(at: now) > limits.slow || lastSlow.map { now - $0 < .seconds(1) } ?? false
    }

    /// A request got no answer. Answers its forwarded writes, if it certainly never arrived.
    mutating func failed(_ batch: UInt64, reached: Bool) -> [RequestID] {
        failures += 1
        isFailing = true
        guard let request = end(batch) else { return [] }
        if isPlanted(.takesSilenceForLoss) { return request.requests }
        return reached ? [] : request.requests
    }

    /// A batch was lost on its way, or its answer was, and nobody says so: neither does it show how long the
    /// way takes, nor may its writes be given back. On a link that is cut, silence counts as failure.
    mutating func lost(_ batch: UInt64, isCut: Bool) {
        _ = end(batch)
        guard isCut else { return }
        failures += 1
        isFailing = true
    }

    private mutating func nextBatch() -> UInt64 {
        lastBatch += 1
        return lastBatch
    }

    /// Takes what the next request has room for, or, for one that is to be small, what is small of all that
    /// waits.
    private mutating func takeMessages(areSmall: Bool) -> (messages: [PeerMessage], bytes: Int) {
        var (size, count) = (0, 0)
        let large = large
        for message in outbox {
            let next = message.encodedSizeHint
            if areSmall ? size + next > large : size + next > room && count > 0 { break }
            size += next
            count += 1
        }
        defer { sent += UInt64(count) }
        if count == outbox.count {
            defer { outbox = [] }
            return (outbox, size)
        }
        guard areSmall else {
            defer { outbox.removeFirst(count) }
            return (Array(outbox.prefix(count)), size)
        }
        (size, count) = (0, 0)
        var taken: [PeerMessage] = []
        outbox.removeAll { message in
            let next = message.encodedSizeHint
            guard size + next <= large else { return false }
            size += next
            taken.append(message)
            return true
        }
        count = taken.count
        return (taken, size)
    }

    private static func forwardedRequests(_ message: PeerMessage) -> [RequestID] {
        guard case .forward(let forward) = message else { return [] }
        return forward.requests
    }
}

extension PeerMessage {
    /// Whether it asks the receiver to take over.
    fileprivate var handsOver: Bool {
        guard case .consensus(let message) = self, case .timeoutNow = message.body else { return false }
        return true
    }

    /// Whether it says that the sender did not take entries.
    fileprivate var refusesEntries: Bool {
        guard case .consensus(let message) = self, case .appendResponse(let response) = message.body,
            case .rejected = response.outcome
        else { return false }
        return true
    }
}

/// The entries that an append carries.
struct EntryRange: Sendable {
    private let term: Term
    private let first: LogIndex
    private let last: LogIndex

    /// Nil for other messages, and for an append without entries.
    init?(_ message: PeerMessage) {
        guard case .consensus(let message) = message, case .append(let append) = message.body,
            let first = append.entries.first, let last = append.entries.last
        else { return nil }
        (term, self.first, self.last) = (message.term, first.index, last.index)
    }

    func holdsBeginning(of other: EntryRange) -> Bool {
        term == other.term && first <= other.first && other.first <= last
    }
}
