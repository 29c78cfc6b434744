import Consensus
import Primitives
import Store

/// The pending linearizable reads of this node's clients.
struct PendingReads: Sendable {
    struct Pending: Sendable {
        var token: UInt64
        var deadline: Instant
        /// The deadline for finding a leader.
        var leaderDeadline: Instant
    }
    struct Round: Sendable {
        /// The tokens of the read index requests sent for these reads, including retries. All were sent after
        /// the reads arrived, so a response to any of them is valid.
        var tokens: [UInt64]
        var reads: [Pending]
        /// When to retry, because the request or its response may be lost.
        var resendAt: Instant
    }
    struct Barrier: Sendable {
        var index: LogIndex
        var reads: [Pending]
    }

    /// Reads for which no read index request has been sent yet.
    var waiting: [Pending] = []
    /// Groups of reads (rounds) that each wait for a read index from the leader.
    private(set) var rounds: [Round] = []
    /// Reads waiting for their read index to be applied.
    var barriers: [Barrier] = []
    /// The earliest time for a new read index request after one has failed.
    var retryAt = Instant.zero
    /// No pending read times out before this time. It may be earlier than the actual first deadline.
    private(set) var earliestDeadline = Instant.never
    var count = 0
    private var lastToken: UInt64 = 0

    /// Returns when the next read index request is due, assuming a known leader. At most `limit` rounds
    /// (groups of reads that share a request) may be in flight.
    func nextRequest(limit: Int) -> Instant {
        var next = Instant.never
        for round in rounds { next = min(next, round.resendAt) }
        return waiting.isEmpty || rounds.count >= limit ? next : min(next, retryAt)
    }

    mutating func insert(_ read: Pending) {
        count += 1
        earliestDeadline = min(earliestDeadline, min(read.deadline, read.leaderDeadline))
        if isPlanted(.joinsOldQuestion), !rounds.isEmpty { return rounds[0].reads.append(read) }
        waiting.append(read)
    }

    /// Groups all waiting reads into a round that shares one read index request, and returns the request's
    /// token.
    mutating func startRound(resendAt: Instant) -> UInt64 {
        lastToken += 1
        rounds.append(Round(tokens: [lastToken], reads: waiting, resendAt: resendAt))
        waiting = []
        return lastToken
    }

    /// Returns a new token for retrying an overdue read index request, or nil if none is overdue.
    mutating func renewRound(at now: Instant, resendAt: Instant) -> UInt64? {
        guard let slot = rounds.firstIndex(where: { $0.resendAt <= now }) else { return nil }
        lastToken += 1
        rounds[slot].tokens.append(lastToken)
        rounds[slot].resendAt = resendAt
        return lastToken
    }

    /// Schedules a retry of all read index requests in flight, no later than `instant`, because they may have
    /// been lost.
    mutating func resend(at instant: Instant) {
        for slot in rounds.indices { rounds[slot].resendAt = min(rounds[slot].resendAt, instant) }
    }

    /// Completes the read index request with this token and returns the reads that waited for it.
    mutating func endRound(_ token: UInt64) -> [Pending]? {
        guard let slot = rounds.firstIndex(where: { $0.tokens.contains(token) }) else { return nil }
        return rounds.remove(at: slot).reads
    }

    /// Handles a failed read index request. If no other request is in flight for the same reads, they are
    /// retried at `instant` or later, and wait for a leader until `leaderDeadline`.
    mutating func failRound(_ token: UInt64, retryAt instant: Instant, until leaderDeadline: Instant) {
        guard let slot = rounds.firstIndex(where: { $0.tokens.contains(token) }) else { return }
        rounds[slot].tokens.removeAll { $0 == token }
        guard rounds[slot].tokens.isEmpty else { return }
        for var read in rounds.remove(at: slot).reads {
            read.leaderDeadline = leaderDeadline
            waiting.append(read)
        }
        earliestDeadline = min(earliestDeadline, leaderDeadline)
        retryAt = instant
    }

    /// Removes the expired reads and returns their tokens.
    mutating func removeExpired(at now: Instant) -> [UInt64] {
        guard now >= earliestDeadline else { return [] }
        var expired: [UInt64] = []
        var earliest = Instant.never
        func keep(_ reads: [Pending], isWaiting: Bool = false) -> [Pending] {
            reads.filter { read in
                let expiry = isWaiting ? min(read.deadline, read.leaderDeadline) : read.deadline
                if expiry <= now {
                    expired.append(read.token)
                    return false
                }
                earliest = min(earliest, expiry)
                return true
            }
        }
        waiting = keep(waiting, isWaiting: true)
        for slot in rounds.indices { rounds[slot].reads = keep(rounds[slot].reads) }
        rounds.removeAll { $0.reads.isEmpty }
        for slot in barriers.indices { barriers[slot].reads = keep(barriers[slot].reads) }
        barriers.removeAll { $0.reads.isEmpty }
        earliestDeadline = earliest
        count -= expired.count
        return expired
    }
}

extension Replica {
    /// Handles a client's linearizable read.
    mutating func handle(
        read token: UInt64, until deadline: Instant, at now: Instant, into effects: inout [ReplicaEffect]
    ) {
        guard reads.count < limits.pendingReads else {
            effects.append(.readRejected(token: token, .overloaded))
            return
        }
        if isLeftBehind(at: now) { return effects.append(.readRejected(token: token, .noLeader)) }
        let leaderDeadline = raft.leader == nil ? now + limits.leaderWait : .never
        reads.insert(PendingReads.Pending(token: token, deadline: deadline, leaderDeadline: leaderDeadline))
    }

    /// Requests one read index for all reads of this loop iteration (Raft thesis, section 6.4), and retries
    /// overdue requests.
    mutating func startReadRound(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard raft.leader != nil else { return }
        // A leader never retries, because its read index request is local: it either succeeds or fails when
        // the leader steps down.
        let resendAt =
            raft.role == .leader ? Instant.never : now + max(limits.readRetry, .milliseconds(1))
        while let token = reads.renewRound(at: now, resendAt: resendAt) {
            stepRaft(.read(token: token), at: now, into: &effects)
        }
        guard !reads.waiting.isEmpty, reads.retryAt <= now, reads.rounds.count < limits.readRounds else {
            return
        }
        let token = reads.startRound(resendAt: resendAt)
        stepRaft(.read(token: token), at: now, into: &effects)
    }

    /// Handles a successful read index request. Its reads may be served once `index` is applied.
    mutating func finishRound(_ token: UInt64, at index: LogIndex, into effects: inout [ReplicaEffect]) {
        leaderCommit = max(leaderCommit, index)
        guard let ready = reads.endRound(token) else { return }
        if isPlanted(.readsBeforeApplied) { return release(ready, into: &effects) }
        if keyspace.appliedIndex >= index {
            release(ready, into: &effects)
        } else {
            reads.barriers.append(PendingReads.Barrier(index: index, reads: ready))
        }
    }

    /// Handles a failed read index request.
    mutating func failRound(_ token: UInt64, at now: Instant) {
        let leaderDeadline = raft.leader == nil ? now + limits.leaderWait : .never
        reads.failRound(token, retryAt: now + limits.backOff, until: leaderDeadline)
    }

    /// Releases the reads whose read index has been applied.
    mutating func releaseBarriers(into effects: inout [ReplicaEffect]) {
        guard !reads.barriers.isEmpty else { return }
        for barrier in reads.barriers where barrier.index <= keyspace.appliedIndex {
            release(barrier.reads, into: &effects)
        }
        reads.barriers.removeAll { $0.index <= keyspace.appliedIndex }
    }

    private mutating func release(_ ready: [PendingReads.Pending], into effects: inout [ReplicaEffect]) {
        reads.count -= ready.count
        for read in ready { effects.append(.readable(token: read.token)) }
    }
}
