// A log begins at the first format level, and old data may still be below the oldest level that is served.
// Such a replica takes part in Raft and replays its log, but its leader proposes only the level. Writes and
// reads wait as they do for a leader, and the replica never counts as current. No other code needs to know
// the rules of those levels.
//
// The leader needs no reports from the members, because older nodes can't have voted for it.

import Consensus
import Primitives
import Store

extension Replica {
    /// Whether the replica has applied a level at which it may serve requests and propose commands.
    package var isServing: Bool { keyspace.agreedLevel >= .oldestServed }

    /// Whether this node leads, has committed an entry of its term, and is serving.
    package var isReady: Bool { raft.isReady && isServing }

    /// Replaces the proposals and read index requests of a turn while the replica is not serving.
    mutating func proposeLevel(at now: Instant, wall: WallTime, into effects: inout [ReplicaEffect]) {
        nextConfiguration = nil
        // A leader keeps forwarded writes for later. Any other node returns them.
        guard raft.role == .leader, raft.transferTarget == nil else {
            forwardInternalWrites(at: now, into: &effects)
            return propose(at: now, into: &effects)
        }
        guard levelTerm != raft.term else { return }
        levelTerm = raft.term
        let command: Command = Command(
            requestID: .none, time: wall, operation: .coordinate(.agree(.oldestServed)))
        var proposal: Proposal = Proposal(kind: .command, payload: command.encode())
        proposal.isAdmitted = true
        stepRaft(.propose([proposal]), at: now, into: &effects)
    }

    /// A node that has lost its disk forwards a no-op. Without that entry, the leader of an idle group would
    /// not find out that the node lacks the log, and with it the level.
    private mutating func forwardInternalWrites(at now: Instant, into effects: inout [ReplicaEffect]) {
        let held: [RequestID] = writes.waiting.filter { writes[$0]?.isInternal == false }
        writes.waiting = writes.waiting.filter { writes[$0]?.isInternal == true }
        submitWaiting(at: now, into: &effects)
        writes.waiting += held
        forward(into: &effects)
    }
}
