import Consensus
public import Primitives
import Replication
import Store

/// What a node that has lost its disk does to have its vote back.
struct Rejoining: Sendable {
    /// The owner's requests count from 1 up.
    static let token = UInt64.max
    /// How long an entry is waited for before another one is asked for: the wish may be lost.
    static let patience = Instant.Span.seconds(2)
    /// How long it counts if it comes after all. A node that is always behind gets none sooner.
    static let memory = Instant.Span.seconds(120)

    /// When the next entry is asked for.
    var askAt = Instant.zero
    /// How many were.
    var count: UInt64 = 0
    /// Up to where the log must be on disk: the entry was applied by then.
    var proof: LogIndex?
}

extension Node {
    /// Asks the leader for an entry that changes nothing. When it comes back committed, the node has all that
    /// it ever acknowledged: see `Consensus.docc/Consensus.md`.
    mutating func askForProof(_ now: Instant, _ wall: WallTime) {
        guard var state = rejoining, state.proof == nil, state.askAt <= now else { return }
        state.count += 1
        state.askAt = now + Rejoining.patience
        rejoining = state
        let id = RequestID(high: UInt64(bitPattern: wall.milliseconds) << 16, low: incarnation &+ state.count)
        // Nothing is ever compacted up to revision zero, so this is refused when it is applied.
        var write = Write(
            token: Rejoining.token, requestID: id, operation: .compact(.zero),
            deadline: now + Rejoining.memory)
        write.isOwn = true
        step(.write(write), now, wall)
    }

    /// Whether the effect is the end of a request of the node's own.
    mutating func takesProof(_ effect: ReplicaEffect, at now: Instant) -> Bool {
        switch effect {
        case .answered(Rejoining.token, _, _): rejoining?.proof = replica.keyspace.appliedIndex
        case .refused(Rejoining.token, let id, _):
            // A snapshot doesn't answer who waits for an entry, but it tells which ones it holds.
            if case .known = replica.keyspace.state(of: .id(id)) {
                rejoining?.proof = replica.keyspace.appliedIndex
            } else {
                rejoining?.askAt = now + .milliseconds(100)
            }
        default: return false
        }
        return true
    }

    /// The node has lost a disk: it asks for what shows that it has everything again.
    public mutating func rejoin() {
        if rejoining == nil, !isRemoved { rejoining = Rejoining() }
    }

    /// A peer knows this entry to be committed.
    mutating func hear(_ committed: LogPosition, at now: Instant, wall: WallTime) {
        // The peer may be left over from an earlier restore of this backup, and would block every election.
        guard !replica.keyspace.history.isPendingRestore else { return }
        step(.committedElsewhere(committed), now, wall)
    }

    /// A peer remembers more of the node than it does itself: it takes no part in decisions from now on.
    public mutating func forget(as peer: NodeID, at now: Instant, wall: WallTime) {
        step(.forgetful(peer), now, wall)
    }

    /// Whether the entry and all before it are on disk: the node may have its vote back, once that is
    /// written down.
    public var hasCaughtUp: Bool {
        if isPlanted(.rejoinsWithoutProof) { return rejoining != nil }
        guard let proof = rejoining?.proof else { return false }
        if isPlanted(.rejoinsBeforeDurable) { return true }
        return replica.raft.durableIndex >= proof && replica.raft.isHardStateDurable
    }

    /// The node has its vote, and its folder says so.
    public mutating func entitle(at now: Instant, wall: WallTime) {
        guard !isRemoved else { return }
        rejoining = nil
        step(.entitled, now, wall)
    }
}
