import Consensus
import Primitives
import Store

/// Writes of this node's clients that have no outcome yet.
struct PendingWrites: Sendable {
    struct Pending: Sendable {
        var token: UInt64
        var requestID: RequestID
        var payload: [UInt8]
        var deadline: Instant
        var mayForward: Bool
        var trace: TraceContext?
        /// Whether the node itself issued the write.
        var isInternal: Bool
        var isLeaseTraffic: Bool
        /// Whether the write raises the format level.
        var raisesLevel: Bool
        /// The deadline for finding a leader.
        var leaderDeadline: Instant
        /// The term in which the write was proposed or forwarded; nil while it is definitely not in any log.
        var sentTerm: Term?
        /// Whether the leader of `sentTerm` rejected the write, which then waits for the next leader.
        var isRejected = false
        /// The number of times that the write was proposed or forwarded, excluding attempts known to have
        /// failed.
        var openAttempts = 0

        /// Whether the write definitely won't be committed unless it is sent again.
        var isInNoLog: Bool { sentTerm == nil || isRejected }
        /// When the write times out.
        var expiry: Instant { isInNoLog ? min(deadline, leaderDeadline) : deadline }
    }

    /// The pending writes by ``RequestID/scoped(to:)``, which also names them between the nodes. Dictionary
    /// order is random, so sort the keys wherever the order affects the output.
    private(set) var byRequest: [RequestID: Pending] = [:]
    private(set) var bytes = 0
    /// The number of pending writes that the node itself issued, rather than a client.
    private var internalCount = 0
    /// The pending renewals, heartbeats and releases.
    private(set) var leaseTraffic: ProposalScheduler.Load = ProposalScheduler.Load()
    /// The writes not yet sent, in the order in which they arrived or were requeued.
    var waiting: [RequestID] = []
    /// The writes to forward at the end of this loop iteration, in order of arrival.
    var toForward: [RequestID] = []
    /// The earliest time to send writes again after the leader was unreachable.
    var retryAt = Instant.zero
    /// No pending write times out before this time. It may be earlier than the actual first timeout.
    private(set) var earliestDeadline = Instant.never

    /// The number of writes from clients.
    var clientCount: Int { byRequest.count - internalCount }
    var isEmpty: Bool { byRequest.isEmpty }

    subscript(id: RequestID) -> Pending? { byRequest[id] }

    mutating func insert(_ pending: Pending, as id: RequestID) {
        byRequest[id] = pending
        bytes += pending.payload.count
        if pending.isInternal { internalCount += 1 }
        if pending.isLeaseTraffic { leaseTraffic.add(bytes: pending.payload.count) }
        waiting.append(id)
        earliestDeadline = min(earliestDeadline, pending.expiry)
    }

    mutating func remove(_ id: RequestID) -> Pending? {
        guard let pending = byRequest.removeValue(forKey: id) else { return nil }
        bytes -= pending.payload.count
        if pending.isInternal { internalCount -= 1 }
        if pending.isLeaseTraffic { leaseTraffic.remove(bytes: pending.payload.count) }
        return pending
    }

    /// Marks a write as sent in `term`.
    mutating func markSent(_ id: RequestID, in term: Term) {
        // Optional chaining through the subscript would allocate.
        guard let index = byRequest.index(forKey: id) else { return }
        byRequest.values[index].sentTerm = term
        byRequest.values[index].openAttempts += 1
    }

    /// Requeues a write that is definitely not in any log. It waits for a leader until `leaderDeadline`.
    mutating func markUnsent(_ id: RequestID, until leaderDeadline: Instant) {
        guard var pending = byRequest[id], pending.sentTerm != nil else { return }
        pending.sentTerm = nil
        pending.isRejected = false
        pending.leaderDeadline = leaderDeadline
        earliestDeadline = min(earliestDeadline, pending.expiry)
        byRequest[id] = pending
        waiting.append(id)
    }

    /// Marks a write as rejected by the leader that it was sent to. The write is resent once an entry of a
    /// later term is applied, unless `leaderDeadline` passes first.
    mutating func markRejected(_ id: RequestID, until leaderDeadline: Instant) {
        guard var pending = byRequest[id], pending.sentTerm != nil else { return }
        pending.isRejected = true
        pending.leaderDeadline = leaderDeadline
        earliestDeadline = min(earliestDeadline, pending.expiry)
        byRequest[id] = pending
    }

    /// Records that one attempt to forward a write did not reach the leader. The report may be late and refer
    /// to any attempt, so the write is requeued only when all attempts have failed.
    mutating func recordLost(_ id: RequestID, until leaderDeadline: Instant) {
        guard var pending = byRequest[id], pending.openAttempts > 0 else { return }
        pending.openAttempts -= 1
        byRequest[id] = pending
        if pending.openAttempts == 0 { markUnsent(id, until: leaderDeadline) }
    }

    /// Records that the leader rejected one attempt to submit this write.
    mutating func recordRejected(_ id: RequestID) { byRequest[id]?.openAttempts -= 1 }

    /// Returns the writes sent in a term before `term`, in a deterministic order.
    func sent(before term: Term) -> [RequestID] {
        byRequest.filter { $0.value.sentTerm.map { $0 < term } ?? false }.keys
            .sorted { ($0.high, $0.low) < ($1.high, $1.low) }
    }

    /// Removes and returns the expired writes, in a deterministic order.
    mutating func removeExpired(at now: Instant) -> [(id: RequestID, write: Pending)] {
        guard now >= earliestDeadline else { return [] }
        var expired: [(id: RequestID, write: Pending)] = []
        earliestDeadline = .never
        for (id, pending) in byRequest {
            if pending.expiry <= now {
                expired.append((id, pending))
            } else {
                earliestDeadline = min(earliestDeadline, pending.expiry)
            }
        }
        for (id, _) in expired { _ = remove(id) }
        return expired.sorted { $0.write.token < $1.write.token }
    }
}

extension Replica {
    /// Handles a client's write.
    mutating func handle(
        _ write: Write, at now: Instant, wall: WallTime, into effects: inout [ReplicaEffect]
    ) {
        func reject(_ reason: WriteRejection) {
            effects.append(.rejected(token: write.token, write.requestID, reason))
        }
        // Another copy is pending here, so no rejection may claim that the write is not applied.
        let key: RequestID = write.requestID.scoped(to: write.address)
        if write.stamp != nil, writes[key] != nil { return reject(.unknown) }
        if raft.role != .leader && !write.mayForward { return reject(.notLeader) }
        if exceedsAllowance(for: write.operation, in: write.address) { return reject(.storageFull) }
        let isFull = writes.clientCount >= limits.pendingWrites || writes.bytes >= limits.pendingBytes
        var isLeaseTraffic: Bool = LeaseTraffic.includes(write.operation, in: store(write.address))
        // The client would wait for an outcome that this replica does not learn. A renewal helps even so.
        if !write.isInternal, !isLeaseTraffic, isLeftBehind(at: now) { return reject(.noLeader) }
        let needsReserve: Bool = isFull && !write.isInternal
        if needsReserve, !isLeaseTraffic { return reject(.overloaded) }
        var operation = write.operation
        if keyspace.lastTime.isAhead(of: wall) { operation = operation.withRelativeStart(from: wall) }
        if isPlanted(.checksFencesWhenAsked), case .fenced(let fences, let inner) = operation {
            // Injected test bug: check fencing tokens on arrival, and replace each stale token with one that
            // never matches.
            let checked = fences.map { fence in
                let isHeld = keyspace.isHeld(fence.lock, token: fence.token)
                return isHeld ? fence : Fence(fence.lock, token: 0)
            }
            operation = .fenced(checked, inner)
        }
        var command = Command(
            requestID: write.requestID, time: wall, operation: operation, principal: write.principal,
            idempotencyKey: write.idempotencyKey)
        command.stamp = write.stamp
        command.address = write.address
        let payload: [UInt8] = command.encode()
        if payload.count > LeaseTraffic.maxBytes { isLeaseTraffic = false }
        if needsReserve {
            let load: ProposalScheduler.Load = writes.leaseTraffic + .init(count: 1, bytes: payload.count)
            guard isLeaseTraffic, load.fits(limits.reserve) else { return reject(.overloaded) }
        }
        var raisesLevel: Bool = false
        if case .coordinate(.agree(let level)) = operation { raisesLevel = level > keyspace.agreedLevel }
        writes.insert(
            PendingWrites.Pending(
                token: write.token, requestID: write.requestID, payload: payload, deadline: write.deadline,
                mayForward: write.mayForward, trace: write.trace, isInternal: write.isInternal,
                isLeaseTraffic: isLeaseTraffic, raisesLevel: raisesLevel,
                leaderDeadline: now + limits.leaderWait),
            as: key)
    }

    /// Whether this node rejects writes because it is a leader that is low on disk space, with no successor
    /// about to take over. On any other node, writes are accepted, forwarded or wait for a leader.
    public var rejectsWrites: Bool {
        isShortOfSpace && raft.role == .leader && (raft.transferTarget == nil || raft.isLastResort)
    }

    /// Whether a leader is accepting writes. During a leadership transfer they wait for the next leader.
    var canSubmit: Bool {
        if isPlanted(.proposesDuringTransfer) { return raft.leader != nil }
        return raft.leader != nil && raft.transferTarget == nil
    }

    /// Submits all waiting writes to the leader, if there is one.
    mutating func submitWaiting(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard !writes.waiting.isEmpty, canSubmit, writes.retryAt <= now else { return }
        defer { writes.waiting.removeAll(keepingCapacity: true) }
        for id in writes.waiting {
            guard let pending = writes[id], pending.sentTerm == nil else { continue }
            if rejectsWrites, Command.consumesSpace(encoded: pending.payload) {
                reject(id, .storageFull, into: &effects)
            } else if raft.role == .leader {
                writes.markSent(id, in: raft.term)
                proposals.append(
                    QueuedProposal(requestID: id, term: raft.term, origin: nil, payload: pending.payload))
                // The writes that have waited for a new cluster must not get the rules of an earlier release.
                if pending.raisesLevel { proposals.insert(proposals.removeLast(), at: 0) }
            } else if pending.mayForward {
                writes.markSent(id, in: raft.term)
                writes.toForward.append(id)
            } else {
                reject(id, .notLeader, into: &effects)
            }
        }
    }

    /// Passes the queued proposals to Raft, unless they wait for the previous batch.
    mutating func propose(at now: Instant, into effects: inout [ReplicaEffect]) {
        defer { proposeMembers(at: now, into: &effects) }
        guard !proposals.isEmpty || scheduler.hasBacklog else { return }
        let isLeader = raft.role == .leader && raft.transferTarget == nil
        if isLeader, nextConfiguration == nil, batching.holdsWrites(count: proposals.count, at: now) {
            return
        }
        if isLeader {
            admitProposals(at: now, into: &effects)
        } else {
            // Raft rejects these, which returns them to their nodes for the next leader.
            proposals = scheduler.takeBacklog(bytes: .max) + proposals
        }
        guard !proposals.isEmpty else { return }
        // A leader's queued proposals all belong to its current term. A node can't start and win an election
        // within one event loop iteration, because its own vote counts only once it is durable.
        assert(raft.role != .leader || proposals.allSatisfy { $0.term == raft.term })
        let entries: [Proposal] = proposals.map {
            var entry = Proposal(kind: .command, payload: $0.payload)
            entry.isAdmitted = true
            return entry
        }
        stepRaft(.propose(entries), at: now, into: &effects)
        proposals.removeAll(keepingCapacity: true)
        // A sole voter needs no batching beyond the group commit of its disk.
        if isLeader, configuration.voters.count > 1 {
            batching.recordBatch(
                endingAt: raft.lastIndex, count: entries.count,
                bytes: entries.reduce(0) { $0 + $1.payload.count }, at: now)
        }
    }

    /// Leaves in `proposals` those that may enter the log now. The others wait or are rejected.
    private mutating func admitProposals(at now: Instant, into effects: inout [ReplicaEffect]) {
        let uncommitted = ProposalScheduler.Load(
            count: Int(raft.lastIndex - raft.commit), bytes: raft.uncommittedBytes)
        var load: ProposalScheduler.Load = uncommitted
        for index in proposals.indices { load.add(bytes: proposals[index].payload.count) }
        // A follower catches up only if new entries leave room in its pipeline.
        let half: Int = max(raft.options.maxBytesInFlight / 2, ProposalScheduler.minCatchUpBytes)
        let exceedsHalf: Bool = load.bytes + scheduler.backlogLoad.bytes > half
        scheduler.catchUpBytes = exceedsHalf && raft.hasLaggingPeer ? half : .max
        guard scheduler.isCongested(by: load) else { return }
        var urgent: [QueuedProposal] = []
        var ordinary: [QueuedProposal] = []
        for proposal in proposals {
            // The leader's own commands are urgent too, so that a dead client's lease expires under load.
            if proposal.requestID == .none
                || LeaseTraffic.includes(
                    encoded: proposal.payload, in: store(Command.address(of: proposal.payload)))
            {
                urgent.append(proposal)
            } else {
                ordinary.append(proposal)
            }
        }
        scheduler.recordCommit(raft.commit)
        let result = scheduler.schedule(
            urgent: urgent, ordinary: ordinary, uncommitted: uncommitted, lastIndex: raft.lastIndex)
        proposals = result.rejected
        rejectProposals(proposals.count, .tooMuchUncommitted, at: now, into: &effects)
        proposals = result.admitted
    }

    /// Proposes the pending membership change separately from client writes, so that its rejection does not
    /// reject the writes too.
    private mutating func proposeMembers(at now: Instant, into effects: inout [ReplicaEffect]) {
        guard let next = nextConfiguration else { return }
        nextConfiguration = nil
        guard raft.role == .leader else { return }
        stepRaft(.propose([Proposal(kind: .configuration, payload: next.encode())]), at: now, into: &effects)
    }

    /// Sends this loop iteration's writes to the leader, split so that no message grows too large.
    mutating func forward(into effects: inout [ReplicaEffect]) {
        guard !writes.toForward.isEmpty else { return }
        let ids = writes.toForward
        writes.toForward.removeAll(keepingCapacity: true)
        // The writes were selected after the last event of this loop iteration, so the leader can't have
        // changed since.
        guard let leader = raft.leader, leader != raft.id else {
            preconditionFailure(
                "writes are queued for forwarding, but no other node is leader; Raft state: \(raft)")
        }
        guard writes.leaseTraffic.count > 0 else { return forward(ids, to: leader, into: &effects) }
        // In a small message of their own, renewals overtake bulk data on the link to the leader.
        forward(ids.filter { writes[$0]?.isLeaseTraffic == true }, to: leader, into: &effects)
        forward(ids.filter { writes[$0]?.isLeaseTraffic == false }, to: leader, into: &effects)
    }

    /// Mutating only because a nonmutating call would copy the replica.
    private mutating func forward(_ ids: [RequestID], to leader: NodeID, into effects: inout [ReplicaEffect])
    {
        var forward = Forward(term: raft.term, commands: [])
        var size = 0
        for id in ids {
            guard let pending = writes[id] else { continue }
            if size + pending.payload.count > limits.forwardBytes, !forward.commands.isEmpty {
                effects.append(.send(.forward(forward), to: leader))
                forward.commands.removeAll(keepingCapacity: true)
                forward.traces = []
                size = 0
            }
            if let trace = pending.trace {
                forward.traces.append(Forward.TracedCommand(index: forward.commands.count, trace: trace))
            }
            forward.commands.append(pending.payload)
            size += pending.payload.count
        }
        if !forward.commands.isEmpty { effects.append(.send(.forward(forward), to: leader)) }
    }

    /// Handles writes forwarded by a follower.
    mutating func handle(
        _ forward: Forward, from peer: NodeID, wall: WallTime, into effects: inout [ReplicaEffect]
    ) {
        var isOwnTerm = raft.term == forward.term
        if isPlanted(.takesForwardOfOtherTerm) { isOwnTerm = true }
        let isLeader = raft.role == .leader && isOwnTerm && raft.transferTarget == nil
        let reason: ForwardRejection.Reason = isLeader ? .storageFull : .notLeader
        var rejected: [RequestID] = []
        for var payload in forward.commands {
            guard let id = Command.scopedID(of: payload) else { continue }
            guard isLeader, !exceedsAllowance(forEncoded: payload) else {
                rejected.append(id)
                continue
            }
            // Commit times come from the leader's clock, not the follower's.
            Command.setTime(wall, in: &payload)
            proposals.append(
                QueuedProposal(requestID: id, term: forward.term, origin: peer, payload: payload))
        }
        for traced in forward.traces where forward.commands.indices.contains(traced.index) {
            let payload: [UInt8] = forward.commands[traced.index]
            guard let id = Command.requestID(of: payload) else { continue }
            let isRejected: Bool = rejected.contains(id.scoped(to: Command.address(of: payload)))
            effects.append(.traced(id, traced.trace, from: peer, isRejected ? reason : nil))
        }
        if !rejected.isEmpty {
            let response = ForwardRejection(term: forward.term, reason: reason, requests: rejected)
            effects.append(.send(.forwardRejected(response), to: peer))
        }
    }

    /// Handles the leader's rejection of writes that this node forwarded.
    mutating func handle(
        _ rejection: ForwardRejection, from peer: NodeID, at now: Instant, into effects: inout [ReplicaEffect]
    ) {
        for id in rejection.requests {
            guard writes[id]?.sentTerm == rejection.term else { continue }
            writes.recordRejected(id)
            switch rejection.reason {
            case .notLeader where raft.term > rejection.term:
                writes.markUnsent(id, until: now + limits.leaderWait)
            // The leader is transferring leadership or has stepped down. A term has only one leader, so the
            // write must wait for the next term.
            case .notLeader: writes.markRejected(id, until: now + limits.leaderWait)
            case .overloaded: reject(id, .overloaded, into: &effects)
            case .storageFull: reject(id, .storageFull, into: &effects)
            }
        }
    }

    /// Handles Raft's rejection of the last `count` queued proposals.
    mutating func rejectProposals(
        _ count: Int, _ reason: ProposalRejection, at now: Instant, into effects: inout [ReplicaEffect]
    ) {
        let isOverloaded = reason == .tooMuchUncommitted
        var responses: [(peer: NodeID, refusal: ForwardRejection)] = []
        for proposal in proposals.suffix(count) {
            guard let origin = proposal.origin else {
                writes.recordRejected(proposal.requestID)
                if isOverloaded {
                    reject(proposal.requestID, .overloaded, into: &effects)
                } else {
                    writes.markUnsent(proposal.requestID, until: now + limits.leaderWait)
                }
                continue
            }
            if let last = responses.last, last.peer == origin, last.refusal.term == proposal.term {
                responses[responses.count - 1].refusal.requests.append(proposal.requestID)
            } else {
                // Reject with the term that the forwarding node specified, because this node's term may have
                // advanced since.
                let rejection = ForwardRejection(
                    term: proposal.term, reason: isOverloaded ? .overloaded : .notLeader,
                    requests: [proposal.requestID])
                responses.append((origin, rejection))
            }
        }
        for response in responses {
            effects.append(.send(.forwardRejected(response.refusal), to: response.peer))
        }
    }

    private mutating func reject(
        _ id: RequestID, _ reason: WriteRejection, into effects: inout [ReplicaEffect]
    ) {
        guard let pending = writes.remove(id) else { return }
        effects.append(.rejected(token: pending.token, pending.requestID, reason))
    }
}
