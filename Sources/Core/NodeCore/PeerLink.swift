// A node's communication state with one peer: queued messages, requests in flight and received batches.
import Consensus
public import Primitives
public import Replication
import Wire

/// A node's link to one peer.
public struct PeerLink: Sendable {
    /// A request from the peer that awaits its response.
    struct HeldRequest {
        var id: PeerRequestID
        var since: Instant
        /// The response is held until the disk write with this sequence number is durable, so that it can
        /// carry the acknowledgement.
        var releaseAfter: UInt64
        var wantsJSON: Bool
    }

    /// The limits of one link.
    struct Limits {
        /// The maximum number of requests in flight. Further messages accumulate for the next request. A
        /// leadership transfer may use one more.
        var inFlight = 3
        /// How long a response may be delayed so that it can carry more messages.
        var hold = Instant.TimeAmount.milliseconds(5)
        /// The maximum number of queued messages. Beyond it the oldest are dropped, which Raft tolerates.
        var outbox = 8192
        /// The maximum bytes of messages per request on a fast link.
        var batchBytes = 4 << 20
        /// The size above which a request counts as large.
        var large = 128 << 10
        /// The size above which a request counts as large when round trips take longer than ``slow``. It is
        /// lower, because on a slow link each redundant request delays others.
        var largeIfSlow = 16 << 10
        var slow = Instant.TimeAmount.milliseconds(100)
        /// How long to suppress resending the entries of a request that exceeds only ``largeIfSlow``. The
        /// time is limited because one of several connections on a low-bandwidth link may stall for seconds.
        var resendDelay = Instant.TimeAmount.milliseconds(700)
        /// How long the peer may take to acknowledge large entries before they are resent.
        var acknowledgement = Instant.TimeAmount.seconds(2)
        /// The number of later batches that may overtake a leadership transfer message before it is ignored.
        var maxTransferLateness: UInt64 = 8
    }

    package let id: NodeID
    let limits = Limits()
    /// Messages that wait to be sent.
    public private(set) var outbox: [PeerMessage] = []
    /// A leadership transfer message that bypasses the outbox.
    private var transferMessage: PeerMessage?
    private(set) var held: [HeldRequest] = []
    private(set) var inFlight: [UInt64: InFlight] = [:]
    /// The number of large requests in flight.
    private var largeInFlight = 0
    /// Large entries that were delivered, and until when resending is suppressed. The peer acknowledges them
    /// only once they are durable.
    private var delivered: [(entries: EntryRange, until: Instant)] = []
    /// When the peer last rejected entries because it lacked earlier ones.
    private var rejectedAt: Instant?
    private var lastBatch: UInt64 = 0
    private var seen = BatchWindow()
    /// The size limit of the next request: about one second of the link's bandwidth.
    private(set) var batchLimit: Int

    /// The number of messages sent to the peer.
    public private(set) var sent: UInt64 = 0
    /// The number of messages received from the peer.
    public private(set) var received: UInt64 = 0
    /// The number of messages dropped because the outbox was full.
    public private(set) var dropped: UInt64 = 0
    /// The number of requests that got no response.
    public private(set) var failures: UInt64 = 0
    /// The number of duplicate batches received.
    public private(set) var duplicates: UInt64 = 0
    /// The smoothed round-trip time. It includes the peer's disk write if the response waits for it.
    public private(set) var roundTrip: Instant.TimeAmount?
    /// The time of the last batch from the peer.
    public private(set) var lastContact: Instant?
    /// When the last request completed that took longer than ``Limits/slow``.
    private var lastSlow: Instant?
    /// When the last large request completed that took over a second, and its bytes per second.
    private var lastBandwidthSample: (at: Instant, bytes: Int)?

    /// Returns the estimated bytes per second if several large requests took over a second. The estimate
    /// expires after a minute.
    package func lowBandwidthEstimate(at now: Instant) -> Int? {
        guard batchLimit <= limits.batchBytes / 4, let lastBandwidthSample,
            now - lastBandwidthSample.at < .seconds(60)
        else {
            return nil
        }
        return lastBandwidthSample.bytes
    }

    struct InFlight {
        var since: Instant
        /// The forwarded writes in the request, to be returned if it definitely did not arrive.
        var requests: [RequestID]
        var isLarge: Bool
        var bytes: Int
        /// The log entries in the request; recorded only for large requests.
        var entries: [EntryRange]
        /// The time until which the request's entries are not resent.
        var resendAfter: Instant
    }

    init(_ id: NodeID) {
        self.id = id
        batchLimit = limits.batchBytes
    }

    /// Whether the last request got no response.
    public private(set) var isFailing = false
    /// The size above which the next request counts as large.
    private var large: Int { roundTrip ?? .zero > limits.slow ? limits.largeIfSlow : limits.large }
    /// Whether the outbox can accept messages that are never retransmitted.
    public var canQueueBestEffort: Bool { outbox.count < limits.outbox / 2 }

    /// Queues a message. Returns the forwarded writes that were dropped because the outbox overflowed.
    mutating func enqueue(_ message: PeerMessage, at now: Instant) -> [RequestID] {
        // A slow request is not lost, and resending it would only slow the link further.
        if largeInFlight > 0 || !delivered.isEmpty, let entries = EntryRange(message),
            isInTransit(entries, at: now)
        {
            return []
        }
        if message.isLeadershipTransfer, isSlow(at: now) {
            transferMessage = message
            return []
        }
        outbox.append(message)
        guard outbox.count > limits.outbox else { return [] }
        let overflow = outbox.count / 2
        let droppedWrites = outbox.prefix(overflow).flatMap(Self.forwardedRequests)
        outbox.removeFirst(overflow)
        dropped += UInt64(overflow)
        return droppedWrites
    }

    /// Records a batch from the peer. Returns false if it is a duplicate.
    mutating func record(_ envelope: Envelope, at now: Instant) -> Bool {
        var isNew = seen.insert(envelope.batch, of: envelope.incarnation)
        if isPlanted(.takesBatchTwice) { isNew = true }
        guard isNew else {
            duplicates += 1
            return false
        }
        if largeInFlight > 0 || !delivered.isEmpty, envelope.messages.contains(where: \.rejectsEntries) {
            delivered = []
            rejectedAt = now
        }
        received += UInt64(envelope.messages.count)
        isFailing = false
        lastContact = now
        return true
    }

    /// Whether a message is a leadership transfer that arrived too late and should be ignored. If the leader
    /// has aborted the transfer, acting on it would depose the leader needlessly. If not, the leader resends
    /// it with each heartbeat.
    func isStale(_ message: PeerMessage, of batch: UInt64) -> Bool {
        if isPlanted(.heedsLateHandOver) { return false }
        return message.isLeadershipTransfer && seen.lateness(of: batch) > limits.maxTransferLateness
    }

    mutating func hold(_ request: HeldRequest) { held.append(request) }

    /// Holds the responses to this loop iteration's requests until disk write `sequence` is durable.
    mutating func scheduleHeld(after sequence: UInt64) {
        for index in held.indices where held[index].releaseAfter == .max {
            held[index].releaseAfter = sequence
        }
    }

    /// Removes and returns all held requests, because the peer was removed.
    mutating func releaseHeld() -> [HeldRequest] {
        defer { held = [] }
        return held
    }

    mutating func forget(_ id: PeerRequestID) { held.removeAll { $0.id == id } }

    /// When ``nextResponse(durable:at:)`` is next due.
    var deadline: Instant { held.first.map { $0.since + limits.hold } ?? .never }

    /// Returns a held request that is ready for its response, with the messages to include; nil if there is
    /// none.
    mutating func nextResponse(durable: UInt64, at now: Instant) -> (
        HeldRequest, [PeerMessage], batch: UInt64
    )? {
        guard
            let index = held.firstIndex(where: { $0.releaseAfter <= durable || now >= $0.since + limits.hold }
            )
        else { return nil }
        let request = held.remove(at: index)
        // Delivery of a response is not confirmed, so large messages wait for a request.
        return (request, takeMessages(areSmall: true).messages, nextBatch())
    }

    /// Returns the messages to send in a request now. Nil if there are none, too many requests are in flight,
    /// or a response will soon carry them.
    mutating func nextBatch(at now: Instant) -> (messages: [PeerMessage], batch: UInt64)? {
        if inFlight.count <= limits.inFlight, let message = transferMessage.take() {
            sent += 1
            return ([message], begin([message], bytes: message.encodedSizeHint, at: now))
        }
        guard !outbox.isEmpty, held.isEmpty, inFlight.count < limits.inFlight else { return nil }
        // The last slot is reserved for small messages, so that heartbeats don't wait on a low-bandwidth
        // link. On such a link large requests are sent one at a time, because a later one could arrive first
        // and be rejected.
        let isLowBandwidth = batchLimit < limits.batchBytes
        let (messages, bytes) = takeMessages(
            areSmall: largeInFlight >= (isLowBandwidth ? 1 : limits.inFlight - 1))
        return messages.isEmpty ? nil : (messages, begin(messages, bytes: bytes, at: now))
    }

    /// Registers a request as in flight and returns its batch number.
    private mutating func begin(_ messages: [PeerMessage], bytes: Int, at now: Instant) -> UInt64 {
        let batch = nextBatch()
        let isLarge = bytes > large
        if isLarge { largeInFlight += 1 }
        inFlight[batch] = InFlight(
            since: now, requests: messages.flatMap(Self.forwardedRequests), isLarge: isLarge,
            bytes: bytes, entries: isLarge ? messages.compactMap(EntryRange.init) : [],
            resendAfter: bytes > limits.large ? .never : now + limits.resendDelay)
        return batch
    }

    /// Removes a request from those in flight.
    private mutating func end(_ batch: UInt64) -> InFlight? {
        guard let request = inFlight.removeValue(forKey: batch) else { return nil }
        if request.isLarge { largeInFlight -= 1 }
        return request
    }

    /// Whether the first of these entries is in a large request in flight, is queued, or was delivered.
    private func isInTransit(_ entries: EntryRange, at now: Instant) -> Bool {
        delivered.contains { $0.until > now && $0.entries.containsStart(of: entries) }
            || inFlight.values.contains {
                $0.resendAfter > now && $0.entries.contains { $0.containsStart(of: entries) }
            }
            || outbox.contains { EntryRange($0)?.containsStart(of: entries) ?? false }
    }

    /// Adapts the batch size to the duration of a large request.
    private mutating func adapt(to duration: Instant.TimeAmount, bytes: Int, at now: Instant) {
        if duration > .seconds(1) {
            if isPlanted(.batchesIgnoreLine) { return }
            batchLimit = max(batchLimit / 2, limits.large)
            lastBandwidthSample = (now, bytes * 1_000 / Int(duration.milliseconds))
        }
        if duration < .milliseconds(250) { batchLimit = min(batchLimit * 2, limits.batchBytes) }
    }

    mutating func responded(_ batch: UInt64, at now: Instant) {
        isFailing = false
        guard let request = end(batch) else { return }
        delivered.removeAll { $0.until <= now }
        if rejectedAt.map({ $0 < request.since }) ?? true {
            delivered += request.entries.map { ($0, min(request.resendAfter, now + limits.acknowledgement)) }
        }
        let sample = now - request.since
        if sample > limits.slow { lastSlow = now }
        if request.isLarge { adapt(to: sample, bytes: request.bytes, at: now) }
        guard let smoothed = roundTrip else {
            roundTrip = sample
            return
        }
        let change = (sample.nanoseconds - smoothed.nanoseconds) / 8
        roundTrip = Instant.TimeAmount(nanoseconds: smoothed.nanoseconds + change)
    }

    /// Returns the age of the oldest request in flight.
    func longestWait(at now: Instant) -> Instant.TimeAmount {
        inFlight.values.reduce(.zero) { max($0, now - $1.since) }
    }

    /// Whether requests are currently slow.
    func isSlow(at now: Instant) -> Bool {
        longestWait(at: now) > limits.slow || lastSlow.map { now - $0 < .seconds(1) } ?? false
    }

    /// Records a request without a response. Returns its forwarded writes if it definitely did not arrive.
    mutating func failed(_ batch: UInt64, reached: Bool) -> [RequestID] {
        failures += 1
        isFailing = true
        guard let request = end(batch) else { return [] }
        if isPlanted(.takesSilenceForLoss) { return request.requests }
        return reached ? [] : request.requests
    }

    /// Records that a request or its response was silently dropped. No round-trip time is sampled, and the
    /// forwarded writes are not reported as undelivered, because they may have arrived. On a partitioned link
    /// this counts as a failure.
    mutating func lost(_ batch: UInt64, isPartitioned: Bool) {
        _ = end(batch)
        guard isPartitioned else { return }
        failures += 1
        isFailing = true
    }

    private mutating func nextBatch() -> UInt64 {
        lastBatch += 1
        return lastBatch
    }

    /// Removes and returns the queued messages that fit in the next request. If `areSmall` is true, it skips
    /// messages that would make the request large.
    private mutating func takeMessages(areSmall: Bool) -> (messages: [PeerMessage], bytes: Int) {
        var (size, count) = (0, 0)
        let large = large
        for message in outbox {
            let next = message.encodedSizeHint
            if areSmall ? size + next > large : size + next > batchLimit && count > 0 { break }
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
    /// Whether the message transfers leadership to the receiver.
    fileprivate var isLeadershipTransfer: Bool {
        guard case .consensus(let message) = self, case .timeoutNow = message.body else { return false }
        return true
    }

    /// Whether the message rejects an append.
    fileprivate var rejectsEntries: Bool {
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

    /// Returns nil unless the message is an append with at least one entry.
    init?(_ message: PeerMessage) {
        guard case .consensus(let message) = message, case .append(let append) = message.body,
            let first = append.entries.first, let last = append.entries.last
        else { return nil }
        (term, self.first, self.last) = (message.term, first.index, last.index)
    }

    func containsStart(of other: EntryRange) -> Bool {
        term == other.term && first <= other.first && other.first <= last
    }
}
