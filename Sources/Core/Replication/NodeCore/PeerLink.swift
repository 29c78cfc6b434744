// A node's communication state with one peer: queued messages, requests in flight and received batches.
import Consensus
public import Primitives

/// A node's link to one peer.
public struct PeerLink: Sendable {
    /// A request from the peer that awaits its response.
    struct HeldRequest {
        var id: PeerRequestID
        var since: Instant
        /// The response is held until the disk write with this sequence number is durable, so that it can
        /// carry the acknowledgement.
        var releaseAfter: UInt64
    }

    /// The limits of one link.
    struct Limits {
        /// The maximum number of requests in flight to a nearby peer. Further messages accumulate for the
        /// next request. A leadership transfer message may exceed the limit by one request.
        var inFlight = 3
        /// How long a response may be delayed so that it can carry more messages.
        var hold = Instant.TimeAmount.milliseconds(5)
        /// The maximum number of queued messages. Beyond it the oldest are dropped, which Raft tolerates.
        var outbox = 8192
        /// The maximum bytes of messages per request on a fast link.
        var batchBytes = 4 << 20
        /// The same on a link with low latency. Copying a larger request would delay both nodes' clients.
        var lowLatencyBatchBytes: Int = 3 << 19
        /// The request size allowed per millisecond of round-trip time. Distant peers need more in flight.
        var bytesPerMillisecond: Int = 64 << 10
        /// The size in bytes above which a request counts as large. The entries of a large request are not
        /// resent while it is in flight.
        var large = 128 << 10
        /// Replaces the ``large`` threshold when round trips take longer than ``slow``. It is lower, because
        /// on a slow link even a small needless resend delays other requests.
        var largeIfSlow = 16 << 10
        var slow = Instant.TimeAmount.milliseconds(100)
        /// How long to suppress resending the entries of a request whose size is between ``largeIfSlow`` and
        /// ``large``. The time is limited because one connection on a low-bandwidth link may stall for
        /// seconds.
        var resendDelay = Instant.TimeAmount.milliseconds(700)
        /// How long the peer may take to acknowledge the entries of a delivered large request before they are
        /// resent.
        var acknowledgement = Instant.TimeAmount.seconds(2)
        /// A leadership transfer message is ignored as stale if its sequence number is more than this far
        /// behind the newest message batch from the peer.
        var maxTransferLateness: UInt64 = 8
    }

    package let id: NodeID
    let limits = Limits()
    /// Messages that wait to be sent.
    public private(set) var outbox: [PeerMessage] = []
    /// A pending leadership transfer message (TimeoutNow). It is sent ahead of the messages queued in
    /// `outbox`.
    private var transferMessage: PeerMessage?
    private(set) var held: [HeldRequest] = []
    private(set) var inFlight: [UInt64: InFlight] = [:]
    /// The number of large requests in flight.
    private var largeInFlight = 0
    /// The log entries of large requests that reached the peer, and the time until which they are not resent.
    /// The peer needs that time to make them durable and acknowledge them.
    private var delivered: [(entries: EntryRange, until: Instant)] = []
    /// When the peer last rejected entries because it lacked earlier ones.
    private var rejectedAt: Instant?
    private var lastBatch: UInt64 = 0
    private var seen = BatchWindow()
    /// The size limit of the next request, in bytes: roughly what the link can carry in one second.
    private(set) var batchLimit: Int

    /// The number of messages sent to the peer.
    public private(set) var sent: UInt64 = 0
    /// The number of messages received from the peer.
    public private(set) var received: UInt64 = 0
    /// The number of messages dropped because the outbox was full.
    public private(set) var dropped: UInt64 = 0
    /// The number of requests that got no response.
    public private(set) var failures: UInt64 = 0
    /// The number of duplicate message batches received.
    public private(set) var duplicates: UInt64 = 0
    /// The smoothed round-trip time. It includes the peer's disk write if the response waits for it.
    public private(set) var roundTrip: Instant.TimeAmount?
    private(set) var latency: LinkLatency = LinkLatency()
    /// When the last batch of messages arrived from the peer.
    public private(set) var lastContact: Instant?
    /// The completion time of the most recent request that took longer than ``Limits/slow``.
    private var lastSlow: Instant?
    /// The completion time and throughput (bytes per second) of the most recent large request that took over
    /// a second.
    private var lastBandwidthSample: (at: Instant, bytes: Int)?

    /// Returns the link's estimated bandwidth in bytes per second, or nil unless several large requests each
    /// took over a second. The estimate expires after a minute.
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
        /// The IDs of the client writes that this request forwards. They are reported as undelivered if the
        /// request definitely did not reach the peer.
        var requests: [RequestID]
        var isLarge: Bool
        var bytes: Int
        /// The log entries in the request; recorded only for large requests.
        var entries: [EntryRange]
        /// The time until which the request's entries are not resent.
        var resendAfter: Instant
    }

    private let addressOnly = AddressOnlyMarker()

    init(_ id: NodeID) {
        self.id = id
        batchLimit = limits.batchBytes
    }

    var isDrained: Bool { outbox.isEmpty && transferMessage == nil }
    /// Whether the last request got no response.
    public private(set) var isFailing = false
    /// The size above which the next request counts as large.
    private var large: Int { roundTrip ?? .zero > limits.slow ? limits.largeIfSlow : limits.large }
    /// The size limit that suits both the link's bandwidth and its latency.
    private var requestLimit: Int {
        guard let roundTrip else { return batchLimit }
        let bytes: Int = Int(roundTrip.milliseconds) * limits.bytesPerMillisecond
        return min(batchLimit, max(bytes, limits.lowLatencyBatchBytes))
    }
    /// Whether the outbox has space for best-effort messages, which are never retransmitted. They are
    /// accepted only while it is less than half full.
    public var canQueueBestEffort: Bool { outbox.count < limits.outbox / 2 }

    /// Queues a message. Returns the forwarded writes that were dropped because the outbox overflowed.
    mutating func enqueue(_ message: PeerMessage, at now: Instant, isCopy: Bool = false) -> [RequestID] {
        // Skip an append whose entries are already on their way to the peer. Resending them would only slow
        // the link further.
        if largeInFlight > 0 || !delivered.isEmpty, let entries = EntryRange(message),
            isInTransit(entries, at: now)
        {
            return []
        }
        if message.isLeadershipTransfer, !isCopy, isSlow(at: now) {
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

    /// Records a batch of messages from the peer. Returns false if it is a duplicate.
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

    /// Whether a message is a leadership transfer (TimeoutNow) that arrived too late and should be ignored.
    /// The leader may have aborted the transfer, and an election would depose it needlessly. Ignoring is
    /// safe, because a leader resends the message with each heartbeat.
    @inline(__always) func isStale(_ message: PeerMessage, of batch: UInt64) -> Bool {
        if isPlanted(.heedsLateHandOver) { return false }
        return message.isLeadershipTransfer && seen.lateness(of: batch) > limits.maxTransferLateness
    }

    mutating func hold(_ request: HeldRequest) { held.append(request) }

    /// Delays the responses to the peer's requests from this event loop iteration until disk write `sequence`
    /// is durable.
    mutating func scheduleHeld(after sequence: UInt64) {
        for index in held.indices where held[index].releaseAfter == .max {
            held[index].releaseAfter = sequence
        }
    }

    /// Removes and returns all of the peer's requests that await a response. Called when the peer is removed.
    mutating func releaseHeld() -> [HeldRequest] {
        defer { held = [] }
        return held
    }

    mutating func forget(_ id: PeerRequestID) { held.removeAll { $0.id == id } }

    /// When ``nextResponse(durable:at:)`` is next due.
    @inline(__always) var deadline: Instant { held.first.map { $0.since + limits.hold } ?? .never }

    /// Returns a peer request whose delayed response is now due, with the messages to piggyback on that
    /// response; nil if there is none.
    mutating func nextResponse(durable: UInt64, at now: Instant) -> (
        HeldRequest, [PeerMessage], batch: UInt64
    )? {
        guard
            let index = held.firstIndex(where: { $0.releaseAfter <= durable || now >= $0.since + limits.hold }
            )
        else { return nil }
        let request = held.remove(at: index)
        // Put only small messages in a response, because its delivery is never confirmed. Large messages are
        // sent in this node's own requests.
        return (request, takeMessages(areSmall: true).messages, nextBatch())
    }

    /// Returns the messages to send in a request now. Nil if there are none, too many requests are in flight,
    /// or a response will soon carry them.
    mutating func nextBatch(at now: Instant) -> (messages: [PeerMessage], batch: UInt64)? {
        let isLowBandwidth = batchLimit < limits.batchBytes
        let depth: Int = isFailing ? limits.inFlight : latency.pipelineDepth(nearby: limits.inFlight)
        if inFlight.count <= depth, let message = transferMessage.take() {
            sent += 1
            return ([message], begin([message], bytes: message.encodedSizeHint, at: now))
        }
        guard !outbox.isEmpty, held.isEmpty, inFlight.count < (isLowBandwidth ? limits.inFlight : depth)
        else { return nil }
        // Reserve the last in-flight request slot for small messages, so that heartbeats don't queue behind
        // large appends. On a low-bandwidth link, send one large request at a time, because a later append
        // could arrive first and be rejected.
        let acceptsLarge: Bool = isLowBandwidth ? largeInFlight == 0 : hasRoomForLarge(depth: depth)
        let (messages, bytes) = takeMessages(areSmall: !acceptsLarge)
        return messages.isEmpty ? nil : (messages, begin(messages, bytes: bytes, at: now))
    }

    /// Two requests of medium size do not fill a distant link.
    private func hasRoomForLarge(depth: Int) -> Bool {
        guard largeInFlight >= limits.inFlight - 1 else { return true }
        return largeInFlight < depth - 1
            && inFlight.values.reduce(0) { $0 + $1.bytes } < limits.lowLatencyBatchBytes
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

    /// Whether the first of these log entries is already queued, in a large request in flight, or recently
    /// delivered.
    private func isInTransit(_ entries: EntryRange, at now: Instant) -> Bool {
        delivered.contains { $0.until > now && $0.entries.containsStart(of: entries) }
            || inFlight.values.contains {
                $0.resendAfter > now && $0.entries.contains { $0.containsStart(of: entries) }
            }
            || outbox.contains { EntryRange($0)?.containsStart(of: entries) ?? false }
    }

    /// Adjusts the request size limit according to how long a large request took.
    private mutating func adapt(to duration: Instant.TimeAmount, bytes: Int, at now: Instant) {
        if duration > latency.transferTime(nearby: .seconds(1)) {
            if isPlanted(.batchesIgnoreLine) { return }
            batchLimit = max(batchLimit / 2, limits.large)
            lastBandwidthSample = (now, bytes * 1_000 / Int(duration.milliseconds))
        }
        if duration < latency.requestTime(nearby: .milliseconds(250)) {
            batchLimit = min(batchLimit * 2, limits.batchBytes)
        }
    }

    mutating func responded(_ batch: UInt64, at now: Instant) {
        isFailing = false
        guard let request = end(batch) else { return }
        if !delivered.isEmpty { delivered.removeAll { $0.until <= now } }
        if !request.entries.isEmpty, rejectedAt.map({ $0 < request.since }) ?? true {
            delivered += request.entries.map { ($0, min(request.resendAfter, now + limits.acknowledgement)) }
        }
        let sample = now - request.since
        latency.record(sample)
        if sample > latency.requestTime(nearby: limits.slow) { lastSlow = now }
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
        longestWait(at: now) > latency.requestTime(nearby: limits.slow)
            || lastSlow.map { now - $0 < .seconds(1) } ?? false
    }

    /// Records a request that got no response. If the request definitely did not reach the peer, returns the
    /// IDs of the client writes that it forwarded.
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

    mutating func nextBatch() -> UInt64 {
        lastBatch += 1
        return lastBatch
    }

    /// Removes and returns the queued messages that fit in the next request. If `areSmall` is true, it skips
    /// messages that would make the request large.
    private mutating func takeMessages(areSmall: Bool) -> (messages: [PeerMessage], bytes: Int) {
        var (size, count) = (0, 0)
        let (large, limit) = (large, requestLimit)
        for message in outbox {
            let next = message.encodedSizeHint
            if areSmall ? size + next > large : size + next > limit && count > 0 { break }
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
    var isLeadershipTransfer: Bool {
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
