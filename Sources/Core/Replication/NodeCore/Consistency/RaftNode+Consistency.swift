// Each replica's side of the consistency check. The leader picks a log index, each replica hashes an
// immutable copy of its state at that index, and the leader broadcasts all the hashes. The check writes no
// log entries, so an idle cluster's log does not grow.
import Consensus
public import Primitives
public import Store

/// An action that a ``RaftNode`` requests for the consistency check.
public enum ConsistencyEffect: Sendable {
    /// Hash this state off the node's thread, and report ``NodeEvent/hashed(_:_:)``.
    case hash(Keyspace, DigestRound)
    /// Stop hashing and release the state.
    case cancel
    /// A comparison of the replicas' state hashes has ended. The node has already acted on the result.
    case compared(DigestComparison)
}

/// A node's state of the consistency check.
public struct ConsistencyState: Sendable {
    /// How often a node repeats its request that the leader compare the replicas' states.
    static let requestInterval = Instant.TimeAmount.milliseconds(500)

    /// The latest known round of the consistency check.
    public fileprivate(set) var round = DigestRound.zero
    /// The last comparison that found a mismatch but no majority digest. It is kept until the same replicas
    /// are compared again.
    public fileprivate(set) var undecided: DigestComparison?
    /// When this replica's digest was last compared with another one's.
    public fileprivate(set) var comparedAt: Instant?
    /// The number of times that this replica's digest was compared with another replica's.
    public fileprivate(set) var comparisons: UInt64 = 0

    /// When ``RaftNode/advanceConsistency(_:_:)`` is due.
    var deadline: Instant
    /// This replica's progress in the comparison `round`; nil once the round has ended.
    fileprivate var status: DigestReport.Status?
    /// The leader that coordinates the comparison `round`.
    fileprivate var leader: NodeID?
    /// The latest round whose result has arrived.
    fileprivate var ended = DigestRound.zero
    /// If set, the node requests a comparison round later than this one. It is set at startup, to verify the
    /// state loaded from disk.
    fileprivate var wantedAfter: DigestRound? = .zero
    fileprivate var nextRequest = Instant.zero
    /// The comparison coordinator: one element on the leader, otherwise empty. An array keeps it on the heap,
    /// which makes `RaftNode` values cheaper to copy.
    fileprivate var coordinator: [DigestCoordinator] = []

    init(isEnabled: Bool) { deadline = isEnabled ? .zero : .never }

    /// Schedules the consistency check for the next loop iteration.
    mutating func wake() { deadline = .zero }

    /// Requests a new comparison of the replicas' states.
    mutating func request() {
        (wantedAfter, nextRequest) = (round, .zero)
        wake()
    }
}

extension RaftNode {
    /// Requests a comparison of the replicas' states and returns the current round. The first result with a
    /// later round answers the request.
    public mutating func requestComparison() -> DigestRound {
        consistency.request()
        return consistency.round
    }

    /// Changes the state without a log entry, to test the consistency check.
    package mutating func injectDivergence(_ value: UInt8) { replica.injectDivergence(value) }

    /// Updates the consistency check after a replica effect: a new leader starts coordinating, and an
    /// installed snapshot triggers a comparison.
    mutating func followConsistency(after effect: ReplicaEffect) {
        guard replica.limits.digestInterval != nil else { return }
        if case .replaced = effect { consistency.request() } else { consistency.wake() }
    }

    /// Advances the consistency check. Call it before the replica is flushed, so that peers receive the
    /// request to hash before this event loop iteration's new entries.
    mutating func advanceConsistency(_ now: Instant, _ wall: WallTime) {
        guard let interval = replica.limits.digestInterval, !isRemoved else {
            return consistency.deadline = .never
        }
        let isLeader = replica.raft.role == .leader
        if !isLeader || consistency.coordinator.first?.term != replica.raft.term {
            consistency.coordinator = []
        }
        guard replica.isServing else { return consistency.deadline = now + ConsistencyState.requestInterval }
        if isLeader, consistency.coordinator.isEmpty {
            consistency.coordinator = [
                DigestCoordinator(term: replica.raft.term, minInterval: interval, at: now)
            ]
        }
        sendRequest(now, wall)
        var deadline = consistency.wantedAfter == nil ? .never : consistency.nextRequest
        if isLeader {
            // A single node has no peer to compare with, so it hashes its state only on request.
            if links.isEmpty, consistency.wantedAfter == nil {
                deadline = now + interval
            } else {
                coordinate(now, wall)
                let next = consistency.coordinator[0].deadline(at: now)
                deadline = min(deadline, next)
            }
        }
        consistency.deadline = deadline
    }

    private mutating func sendRequest(_ now: Instant, _ wall: WallTime) {
        guard let round = consistency.wantedAfter, now >= consistency.nextRequest else { return }
        consistency.nextRequest = now + ConsistencyState.requestInterval
        // Request a comparison only while this replica is up to date and in contact with the leader.
        // Otherwise it could not take part.
        guard let leader = replica.raft.leader, let current = replica.currentAsOf,
            now - current < DigestCoordinator.responseTimeout
        else { return }
        route(.request(after: round), to: leader, now, wall)
    }

    private mutating func coordinate(_ now: Instant, _ wall: WallTime) {
        let (lastIndex, configuration) = (replica.raft.lastIndex, replica.raft.configuration)
        consistency.coordinator[0].stateBytes = replica.keyspace.checkpointBytes
        // Loop, because the leader's own report is delivered synchronously and may complete the comparison
        // round.
        while let action = consistency.coordinator[0].advance(
            at: now, lastIndex: lastIndex, configuration: configuration)
        {
            switch action {
            case .poll(let round, let nodes):
                for node in nodes { route(.poll(round), to: node, now, wall) }
            case .publish(let comparison):
                // The leader handles the result last, after sending it to the others, because handling it may
                // end its leadership.
                for report in comparison.reports where report.node != localID {
                    route(.result(comparison), to: report.node, now, wall)
                }
                conclude(comparison, now, wall)
            }
        }
    }

    private mutating func route(_ message: DigestMessage, to node: NodeID, _ now: Instant, _ wall: WallTime) {
        if node == localID {
            receive(message, from: localID, now, wall)
        } else {
            send(.digest(message), to: node, at: now, wall: wall)
        }
    }

    mutating func receive(_ message: DigestMessage, from peer: NodeID, _ now: Instant, _ wall: WallTime) {
        switch message {
        case .request(let round):
            guard !consistency.coordinator.isEmpty else { return }
            consistency.coordinator[0].request(after: round)
            consistency.wake()
        case .report(let round, let report):
            guard !consistency.coordinator.isEmpty, report.node == peer else { return }
            consistency.coordinator[0].receive(report, in: round, at: now)
            consistency.wake()
        case .poll(let round): poll(round, from: peer, now, wall)
        case .result(let comparison): conclude(comparison, now, wall)
        }
    }

    private mutating func poll(_ round: DigestRound, from leader: NodeID, _ now: Instant, _ wall: WallTime) {
        guard round >= consistency.round, round > consistency.ended else { return }
        let applied = replica.keyspace.appliedIndex
        if round > consistency.round {
            stopHashing()
            (consistency.round, consistency.leader, consistency.status) = (round, leader, .behind(applied))
        }
        if case .behind = consistency.status {
            if applied > round.index {
                consistency.status = .missed
            } else {
                consistency.status = applied == round.index ? .hashing : .behind(applied)
                replica.freeze(at: round.index, into: &replicaEffects)
            }
        }
        report(now, wall)
    }

    private mutating func report(_ now: Instant, _ wall: WallTime) {
        guard let status = consistency.status, let leader = consistency.leader else { return }
        let report = DigestReport(node: localID, status: status, isOutOfService: outOfService != nil)
        route(.report(consistency.round, report), to: leader, now, wall)
    }

    private mutating func stopHashing() {
        if consistency.status == .hashing { pending.append(.consistency(.cancel)) }
        consistency.status = nil
        replica.freeze(at: nil, into: &replicaEffects)
    }

    /// Starts hashing the state, once the replica has applied the log up to the comparison's index.
    mutating func hash(_ keyspace: Keyspace) {
        // Check the index, because a newer comparison round may have started since this copy of the state was
        // taken.
        var isAtRoundIndex = keyspace.appliedIndex == consistency.round.index
        if isPlanted(.freezesAtEndOfTurn) { isAtRoundIndex = true }
        guard consistency.status != nil, isAtRoundIndex else { return }
        consistency.status = .hashing
        pending.append(.consistency(.hash(keyspace, consistency.round)))
    }

    mutating func hashed(_ round: DigestRound, _ digest: UInt64?, _ now: Instant, _ wall: WallTime) {
        guard round == consistency.round, consistency.status == .hashing else { return }
        consistency.status = digest.map { .digest($0) } ?? .aborted
        report(now, wall)
    }

    /// Aborts hashing, because a snapshot is about to replace the state and needs the memory held by the copy
    /// being hashed.
    mutating func abortHashing() {
        guard consistency.status == .hashing else { return }
        stopHashing()
        consistency.status = .aborted
    }

    private mutating func conclude(_ comparison: DigestComparison, _ now: Instant, _ wall: WallTime) {
        guard comparison.round >= consistency.round, comparison.round > consistency.ended else { return }
        // Check that the result lists this node's current digest. It could list one from before a restart,
        // and the node's data may have been replaced since.
        let listed = comparison.reports.first { $0.node == localID }?.digest
        let participated =
            comparison.round == consistency.round && listed.map { consistency.status == .digest($0) } == true
        if let wanted = consistency.wantedAfter, comparison.round > wanted,
            comparison.round == consistency.round
        {
            consistency.wantedAfter = nil
        }
        stopHashing()
        (consistency.round, consistency.ended) = (comparison.round, comparison.round)
        if participated, comparison.reports.contains(where: { $0.node != localID && $0.countedDigest != nil })
        {
            consistency.comparedAt = now
            consistency.comparisons += 1
        }
        updateUndecided(comparison)
        let minority = comparison.minority
        let unfit = comparison.reports.filter { $0.isOutOfService || minority.contains($0.node) }
        replica.setOutOfServicePeers(unfit.map(\.node))
        pending.append(.consistency(.compared(comparison)))
        if isPlanted(.leaderTrustsItself), replica.raft.role == .leader { return }
        if participated, minority.contains(localID) {
            takeOutOfService(.diverged(at: comparison.round.index), at: now, wall: wall)
        }
    }

    private mutating func updateUndecided(_ comparison: DigestComparison) {
        if comparison.hasMismatch {
            consistency.undecided = comparison.majority == nil ? comparison : nil
        } else if let earlier = consistency.undecided {
            // Keep the earlier mismatch on record until every replica involved reports a digest again.
            // Stopping one of the replicas does not resolve it.
            let involved = earlier.reports.filter { $0.countedDigest != nil }.map(\.node)
            let isOpen = comparison.reports.contains { involved.contains($0.node) && $0.digest == nil }
            if !isOpen { consistency.undecided = nil }
        }
    }
}
