import Primitives

/// A leader's pending reads: those waiting for the next round and those in the current round (thesis 6.4: one
/// round of heartbeats serves all reads that have accumulated).
struct ReadRounds: Sendable {
    struct Request: Sendable {
        /// The requesting follower, or nil for a local read.
        let from: NodeID?
        let token: UInt64
    }

    /// The number of the latest heartbeat round in this term. A read is served only by a round that began
    /// after the read arrived.
    private(set) var number: UInt64 = 0
    /// The commit index when the round began.
    private(set) var index = LogIndex.zero
    private var waiting: [Request] = []
    private var inFlight: [Request] = []

    var count: Int { waiting.count + inFlight.count }
    var isInFlight: Bool { !inFlight.isEmpty }
    var canBegin: Bool { inFlight.isEmpty && !waiting.isEmpty }

    /// Queues a read for the next round.
    mutating func add(_ request: Request) { waiting.append(request) }

    /// Starts a round for all waiting reads.
    mutating func begin(at commit: LogIndex) {
        number += 1
        index = commit
        swap(&waiting, &inFlight)
    }

    /// Ends the round and returns its reads.
    mutating func takeInFlight() -> [Request] {
        defer { inFlight = [] }
        return inFlight
    }

    /// Calls `fail` for each pending read.
    func abandon(_ fail: (Request) -> Void) {
        for request in inFlight { fail(request) }
        for request in waiting { fail(request) }
    }
}

/// A follower's pending linearizable reads. The reads of one event loop iteration form a group, which shares
/// one read index request to the leader.
struct ForwardedReads: Sendable {
    struct Group: Sendable {
        let number: UInt64
        let tokens: [UInt64]
        let deadline: Instant
    }

    /// The number of the last read index request. It starts at a random value, so that a response to a
    /// request from before a restart matches nothing.
    private var lastNumber: UInt64
    private(set) var waiting: [UInt64] = []
    private(set) var groups: [Group] = []
    private(set) var count = 0

    init(numbersAfter number: UInt64) { lastNumber = number }

    var deadline: Instant { groups.first?.deadline ?? .never }

    mutating func add(_ token: UInt64) {
        waiting.append(token)
        count += 1
    }

    /// Groups the waiting reads into one read index request and returns the request's number, or nil if no
    /// reads are waiting.
    mutating func takeGroup(deadline: Instant) -> UInt64? {
        guard !waiting.isEmpty else { return nil }
        lastNumber &+= 1
        groups.append(Group(number: lastNumber, tokens: waiting, deadline: deadline))
        waiting = []
        return lastNumber
    }

    /// Removes the group of reads with this request number and returns the reads' tokens.
    mutating func remove(_ number: UInt64) -> [UInt64]? {
        guard let index = groups.firstIndex(where: { $0.number == number }) else { return nil }
        let tokens = groups.remove(at: index).tokens
        count -= tokens.count
        return tokens
    }

    /// Removes the oldest group of reads if its deadline has passed, and returns the reads' tokens.
    mutating func removeExpired(at now: Instant) -> [UInt64]? {
        guard let first = groups.first, first.deadline <= now else { return nil }
        return remove(first.number)
    }

    /// Removes all pending reads and returns their tokens.
    mutating func removeAll() -> [UInt64] {
        let tokens = groups.flatMap(\.tokens) + waiting
        groups = []
        waiting = []
        count = 0
        return tokens
    }
}
