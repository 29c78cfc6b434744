import Primitives

/// One direction between two nodes. It carries the first node's requests and its responses to the second
/// node's requests.
struct SimulatedLink: Sendable {
    /// The link's own random stream, so that traffic on one link does not affect the others.
    var random: SeededRandom
    /// The number of partitions that cut the link.
    var cuts = 0
    /// The number of active faults that hold back all messages on the link (clogs).
    var clogs = 0
    /// The messages held back while the link is clogged, in the order sent.
    var held: [ScheduledEvent] = []
    /// The arrival time of the last message sent, to keep later ones in order.
    var lastArrival: Int64 = 0

    // The state of the requests sent in this direction.

    /// Whether the sender has a working connection.
    var isEstablished = false
    /// Whether the receiver has an open connection.
    var isOpenAtReceiver = false
    /// The time until which requests fail immediately, after a failure to connect.
    var backoffUntil: Int64 = 0
    private var backoff: Int64 = 0
    /// The requests that were sent on this link and await a response, oldest first. The list may still
    /// contain completed requests, which are skipped.
    var pending: [SimulatedRequestID] = []
    /// Whether a check for timeouts is scheduled.
    var isSweepScheduled = false

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    /// Backs off as the production transport does: each consecutive failure to connect doubles the delay,
    /// from 20 ms up to 100 ms.
    mutating func becomeUnreachable(at time: Int64) {
        isEstablished = false
        guard backoffUntil <= time else { return }
        backoff = backoff == 0 ? 20_000_000 : min(2 * backoff, 100_000_000)
        backoffUntil = time + backoff
    }

    mutating func becomeReachable() {
        isEstablished = true
        backoff = 0
        backoffUntil = 0
    }
}

/// Identifies a peer request in flight by its slot in the request table. The generation distinguishes
/// successive requests that use the same slot.
struct SimulatedRequestID: Sendable, Equatable {
    var slot: Int32
    var generation: Int32
}

/// A request from one node to another, with its response.
struct SimulatedRequest {
    var generation: Int32 = 0
    var from = 0
    var to = 0
    /// The start count of the sender's process when it sent the request.
    var incarnation = 0
    var batch: UInt64 = 0
    /// The time from which the request's timeout is measured: when it was sent or, on a low-bandwidth link,
    /// when its transfer ends.
    var lastProgressAt: Int64 = 0
    var body: [UInt8] = []
    /// The response body in flight; nil if it has no messages.
    var response: [UInt8]?
    /// The number of scheduled events that refer to this request.
    var eventsInFlight = 0
    /// Whether the sender has received a response or given up.
    var isClosed = true
    /// Whether the sender, when its connection breaks, must assume that the request may have arrived.
    var mayHaveArrived = true
    /// Whether the response rejects all messages in the request.
    var isRejected = false
    /// Whether the response reports that the sender was removed from the cluster.
    var reportsRemoval = false
    /// For the original request and its duplicate: the incarnation (start count) of the receiver's process
    /// that got it, or 0 if it has not arrived.
    var receivedBy = (first: 0, second: 0)
    /// Whether the receiver has responded to the original request, and to its duplicate.
    var hasResponded = (first: false, second: false)

    var id: SimulatedRequestID { SimulatedRequestID(slot: -1, generation: generation) }
}

/// All peer requests in flight.
struct RequestTable {
    private(set) var all: [SimulatedRequest] = []
    private var free: [Int32] = []

    subscript(id: SimulatedRequestID) -> SimulatedRequest {
        _read { yield all[Int(id.slot)] }
        _modify { yield &all[Int(id.slot)] }
    }

    func contains(_ id: SimulatedRequestID) -> Bool { all[Int(id.slot)].generation == id.generation }

    mutating func insert(_ request: SimulatedRequest) -> SimulatedRequestID {
        var request = request
        request.isClosed = false
        if let slot = free.popLast() {
            request.generation = all[Int(slot)].generation + 1
            all[Int(slot)] = request
            return SimulatedRequestID(slot: slot, generation: request.generation)
        }
        request.generation = 1
        all.append(request)
        return SimulatedRequestID(slot: Int32(all.count - 1), generation: 1)
    }

    /// Frees the request's slot if the sender is no longer waiting and no event refers to it.
    mutating func release(_ id: SimulatedRequestID) {
        let slot = Int(id.slot)
        guard all[slot].isClosed, all[slot].eventsInFlight == 0 else { return }
        all[slot].generation += 1
        all[slot].body = []
        all[slot].response = nil
        free.append(id.slot)
    }
}

/// A snapshot that a node fetches from another in chunks.
struct FetchState {
    var generation: Int32 = 0
    var node = 0
    var incarnation = 0
    var id: UInt64 = 0
    var source = 0
    var index: UInt64 = 0
    var term: UInt64 = 0
    var offset: UInt64 = 0
    var total: UInt64?
    /// Counts chunk requests, so that a stale failure can be ignored.
    var attempt: Int32 = 0
    var isOpen = false
    /// The chunk in flight, and the size of the snapshot.
    var chunk: (bytes: [UInt8]?, offset: UInt64, total: UInt64)?
}
