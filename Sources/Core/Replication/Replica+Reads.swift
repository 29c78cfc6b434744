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
        /// The round's read index requests. All were sent after its reads arrived, so a response to any of
        /// them is valid.
        var tokens: [UInt64]
        var reads: [Pending]
        /// When to retry, because the request or its response may be lost.
        var resendAt: Instant
    }
    struct Barrier: Sendable {
        var index: LogIndex
        var reads: [Pending]
    }

    /// Reads waiting for the next round.
    var waiting: [Pending] = []
    /// Rounds waiting for the leader's read index.
    private(set) var rounds: [Round] = []
    /// Reads waiting for their read index to be applied.
    var barriers: [Barrier] = []
    /// The earliest start of a new round after a failure.
    var retryAt = Instant.zero
    /// A lower bound on the earliest deadline.
    private(set) var earliestDeadline = Instant.never
    var count = 0
    private var lastToken: UInt64 = 0

    /// Returns when the next read index request is due, assuming a known leader and at most `limit` rounds in
    /// flight.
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

    /// Starts a round for all waiting reads and returns its token.
    mutating func startRound(resendAt: Instant) -> UInt64 {
        lastToken += 1
        rounds.append(Round(tokens: [lastToken], reads: waiting, resendAt: resendAt))
        waiting = []
        return lastToken
    }

    /// Returns a new token for a round whose retry is due, if there is one.
    mutating func renewRound(at now: Instant, resendAt: Instant) -> UInt64? {
        guard let slot = rounds.firstIndex(where: { $0.resendAt <= now }) else { return nil }
        lastToken += 1
        rounds[slot].tokens.append(lastToken)
        rounds[slot].resendAt = resendAt
        return lastToken
    }

    /// Schedules a retry of all rounds in flight, no later than `instant`, because they may be lost.
    mutating func resend(at instant: Instant) {
        for slot in rounds.indices { rounds[slot].resendAt = min(rounds[slot].resendAt, instant) }
    }

    /// Completes the round with this token and returns its reads.
    mutating func endRound(_ token: UInt64) -> [Pending]? {
        guard let slot = rounds.firstIndex(where: { $0.tokens.contains(token) }) else { return nil }
        return rounds.remove(at: slot).reads
    }

    /// Handles a failed read index request. If its round has no other request in flight, the round's reads
    /// are retried at `instant` or later. They wait for a leader until `leaderDeadline`.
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
        let leaderDeadline = raft.leader == nil ? now + limits.leaderWait : .never
        reads.insert(PendingReads.Pending(token: token, deadline: deadline, leaderDeadline: leaderDeadline))
    }

    /// Requests one read index for all reads of this loop iteration (Raft thesis, section 6.4), and retries
    /// overdue requests.
    mutating func startReadRound(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard raft.leader != nil else { return }
        // A leader needs no retry: its round ends, at the latest, when it steps down.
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

    /// Handles the leader's confirmation that it was still leader when the round began.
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
