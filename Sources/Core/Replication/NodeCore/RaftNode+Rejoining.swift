import Consensus
public import Primitives
import Store

/// The state of a node that is regaining its vote after losing its disk.
struct Rejoining: Sendable {
    /// The request token of the rejoining node's own proposal. It can't collide with the caller's tokens,
    /// which count up from 1.
    static let token = UInt64.max
    /// How long to wait for the proposed no-op entry before proposing another, because the proposal may be
    /// lost.
    static let retryInterval = Instant.TimeAmount.seconds(2)
    /// How long the rejoining node waits for a no-op that it proposed to be applied, which proves that it has
    /// caught up. The timeout is long, because a node that always lags applies each entry late.
    static let proposalTimeout = Instant.TimeAmount.seconds(120)

    /// When to propose the next no-op entry, whose application proves that this node has caught up.
    var nextRequest = Instant.zero
    /// The number of no-op entries proposed.
    var count: UInt64 = 0
    /// The applied index at the time when this node applied the no-op that it proposed for rejoining. The
    /// node may vote once its log is durable up to this index.
    var proof: LogIndex?
}

extension RaftNode {
    /// Proposes a no-op to prove that this node has caught up after losing its disk. Once the node applies
    /// the no-op, it again has every entry that it ever acknowledged: see `Consensus.docc/Consensus.md`.
    mutating func requestProof(_ now: Instant, _ wall: WallTime) {
        guard var state = rejoining, state.proof == nil, state.nextRequest <= now else { return }
        state.count += 1
        state.nextRequest = now + Rejoining.retryInterval
        rejoining = state
        let id = RequestID(high: UInt64(bitPattern: wall.milliseconds) << 16, low: incarnation &+ state.count)
        // A compaction to revision zero serves as the no-op: the store always rejects it, so it changes
        // nothing.
        var write = Write(
            token: Rejoining.token, requestID: id, operation: .compact(.zero),
            deadline: now + Rejoining.proposalTimeout)
        write.isInternal = true
        step(.write(write), now, wall)
    }

    /// Handles the result of the no-op that this node proposed in order to rejoin. Returns false for any
    /// other effect.
    mutating func handleProof(_ effect: ReplicaEffect, at now: Instant) -> Bool {
        switch effect {
        case .applied(Rejoining.token, _, _): rejoining?.proof = replica.keyspace.appliedIndex
        case .rejected(Rejoining.token, let id, _):
            // The no-op may have arrived inside a snapshot, which does not report results for pending writes.
            // Check whether the state already includes the request.
            if case .known = replica.keyspace.state(of: .id(id)) {
                rejoining?.proof = replica.keyspace.appliedIndex
            } else {
                rejoining?.nextRequest = now + .milliseconds(100)
            }
        default: return false
        }
        return true
    }

    /// Starts rejoining after a lost disk, by requesting proof that the node has caught up.
    public mutating func rejoin() {
        if rejoining == nil, !isRemoved { rejoining = Rejoining() }
    }

    /// Records that a peer knows this entry to be committed.
    mutating func recordCommitted(_ committed: LogPosition, at now: Instant, wall: WallTime) {
        // Ignore the report if this node was restored from a backup and has no history ID (cluster identity)
        // yet. The peer may be left over from an earlier restore of the same backup, and its commit position
        // would block every election.
        guard !replica.keyspace.history.isPendingRestore else { return }
        step(.committedElsewhere(committed), now, wall)
    }

    /// Stops this node from voting, because `peer` has shown that this node lost votes or acknowledged
    /// entries.
    public mutating func handleStateLost(reportedBy peer: NodeID, at now: Instant, wall: WallTime) {
        step(.stateLost(peer), now, wall)
    }

    /// Whether the log is durable up to the no-op entry that this node proposed when rejoining. The node may
    /// then vote again, once its voter state is updated on disk.
    public var hasCaughtUp: Bool {
        if isPlanted(.rejoinsWithoutProof) { return rejoining != nil }
        guard let proof = rejoining?.proof else { return false }
        if isPlanted(.rejoinsBeforeDurable) { return true }
        return replica.raft.durableIndex >= proof && replica.raft.isHardStateDurable
    }

    /// Lets the node vote. The caller must first record that permission in the data directory's voter state.
    public mutating func becomeEligible(at now: Instant, wall: WallTime) {
        guard !isRemoved else { return }
        rejoining = nil
        step(.becameEligible, now, wall)
    }
}
