import Consensus
public import Primitives
import Replication
import Store

/// The state of a node that is regaining its vote after losing its disk.
struct Rejoining: Sendable {
    /// The request token of the rejoining node's own proposal. It can't collide with the caller's tokens,
    /// which count up from 1.
    static let token = UInt64.max
    /// How long to wait for the proposed no-op entry before proposing another, because the proposal may be
    /// lost.
    static let retryInterval = Instant.TimeAmount.seconds(2)
    /// How long a proposed no-op entry stays valid as proof of catching up. This is long, because a node that
    /// always lags applies each entry late.
    static let proposalTimeout = Instant.TimeAmount.seconds(120)

    /// When to propose the next no-op entry.
    var nextRequest = Instant.zero
    /// The number of no-op entries proposed.
    var count: UInt64 = 0
    /// The index up to which the log must be durable before the node may vote: the applied index when its
    /// no-op entry was applied.
    var proof: LogIndex?
}

extension Node {
    /// Proposes an entry that changes nothing. Once the node has applied it, the node has every entry that it
    /// ever acknowledged: see `Consensus.docc/Consensus.md`.
    mutating func requestProof(_ now: Instant, _ wall: WallTime) {
        guard var state = rejoining, state.proof == nil, state.nextRequest <= now else { return }
        state.count += 1
        state.nextRequest = now + Rejoining.retryInterval
        rejoining = state
        let id = RequestID(high: UInt64(bitPattern: wall.milliseconds) << 16, low: incarnation &+ state.count)
        // Compacting to revision zero is always rejected when it is applied.
        var write = Write(
            token: Rejoining.token, requestID: id, operation: .compact(.zero),
            deadline: now + Rejoining.proposalTimeout)
        write.isInternal = true
        step(.write(write), now, wall)
    }

    /// Handles the result of the node's own proposal. Returns false for any other effect.
    mutating func handleProof(_ effect: ReplicaEffect, at now: Instant) -> Bool {
        switch effect {
        case .applied(Rejoining.token, _, _): rejoining?.proof = replica.keyspace.appliedIndex
        case .rejected(Rejoining.token, let id, _):
            // Installing a snapshot does not complete pending writes, so check whether the state already
            // includes this request.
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
        // Ignore the report while a restore is pending. The peer may be left over from an earlier restore of
        // the same backup, and its commit position would block every election.
        guard !replica.keyspace.history.isPendingRestore else { return }
        step(.committedElsewhere(committed), now, wall)
    }

    /// Makes the node abstain, because `peer` has shown that it lost state.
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

    /// Lets the node vote. The data directory must already record this.
    public mutating func becomeEligible(at now: Instant, wall: WallTime) {
        guard !isRemoved else { return }
        rejoining = nil
        step(.becameEligible, now, wall)
    }
}
