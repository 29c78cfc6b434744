import Consensus
import Primitives
import Testing

/// Tests the last known peer states, and the handling of a node that restarts with less.
@Suite struct PeerStateTests {
    private static let peer = NodeID(2)

    /// Leads in term 2; node 2 has acknowledged this much of the log.
    private static func leader(heldByPeer held: UInt64) -> Solo {
        var solo = Solo(term: 1, log: [1, 1, 1])
        solo.lead()
        _ = solo.receive(2, 2, matched(held, after: position(3, 1)))
        return solo
    }

    @Test func `a leader's record of a peer's acknowledged state survives stepping down`() {
        var solo = Self.leader(heldByPeer: 4)
        let known = LastKnownPeerState(term: Term(2), matchIndex: LogIndex(4), hasVoted: true)
        #expect(solo.raft.lastKnownState(of: Self.peer) == known)
        #expect(solo.raft.lastKnownState(of: NodeID(3)) == nil)
        _ = solo.receive(3, 5, voteRequest(position(9, 4)))
        #expect(solo.raft.role == .leader, "it hears itself")
        _ = solo.receive(3, 5, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        #expect(solo.raft.role == .follower && solo.raft.lastKnownState(of: Self.peer) == known)
        #expect(solo.raft.lastKnownState(of: NodeID(3)) == LastKnownPeerState(term: Term(5)))
    }

    @Test func `state loss is detected by comparing term, vote and log with a peer's record`() {
        let known = LastKnownPeerState(term: Term(2), matchIndex: LogIndex(4), hasVoted: true)
        func hasForgotten(_ term: UInt64, vote: UInt64?, log: [UInt64]) -> Bool {
            Solo(2, term: term, vote: vote, log: log).raft.hasLostState(known, of: NodeID(1))
        }
        #expect(!hasForgotten(2, vote: 1, log: [1, 1, 1, 2]))
        #expect(hasForgotten(1, vote: 1, log: [1, 1, 1, 1]), "an earlier term")
        #expect(hasForgotten(2, vote: 1, log: [1, 1, 1]), "a shorter log")
        #expect(hasForgotten(2, vote: nil, log: [1, 1, 1, 2]), "no vote")
        // A later leader may have replaced what this one had.
        #expect(!hasForgotten(3, vote: nil, log: [1, 1]))
    }

    @Test func `a node that lost state neither votes nor acknowledges entries until it is eligible`() {
        var solo = Solo(2, term: 1, log: [1])
        #expect(
            sent(solo.receive(3, 2, voteRequest(position(1, 1), isPreVote: true))) == [
                vote(true, isPreVote: true)
            ])
        solo.turn(.stateLost(NodeID(1)))
        let effects = solo.receive(3, 2, voteRequest(position(1, 1)))
        #expect(held(effects).isEmpty && sent(effects).isEmpty && solo.raft.vote == nil)
        let appended = solo.receive(3, 2, append(position(1, 1), [2], commit: 1))
        #expect(!(held(appended) + sent(appended)).contains(matched(2, after: position(1, 1))))
        #expect(solo.raft.lastIndex == LogIndex(2) && solo.raft.commit == LogIndex(1))
        solo.sync()
        // It acknowledges its part of the leader's log as soon as it is eligible.
        #expect(sent(solo.turn(.becameEligible)) == [matched(2, after: position(2, 2))])
    }

    @Test func `a vote request is deferred until the node is eligible, at most an election timeout`() {
        var solo = Solo(2, term: 1, log: [1])
        solo.turn(.stateLost(NodeID(1)))
        let request = voteRequest(position(1, 1), isPreVote: true)
        #expect(sent(solo.receive(3, 2, request)).isEmpty && sent(solo.receive(3, 2, request)).isEmpty)
        #expect(
            sent(solo.receive(1, 2, voteRequest(position(0, 0), isPreVote: true))) == [
                vote(false, isPreVote: true)
            ], "who would not get it is told so at once")
        var late = solo
        late.now = .zero + .milliseconds(500)
        #expect(sent(late.turn(.becameEligible)).isEmpty)
        solo.now = .zero + .milliseconds(499)
        #expect(sent(solo.turn(.becameEligible)) == [vote(true, isPreVote: true)])

        solo.turn(.stateLost(NodeID(1)))
        #expect(held(solo.receive(3, 2, voteRequest(position(1, 1)))).isEmpty)
        #expect(held(solo.turn(.becameEligible)) == [vote(true)] && solo.raft.vote == NodeID(3))
    }

    @Test func `a pre-candidate that learns it has lost state becomes a follower`() {
        var solo = Solo(term: 1, log: [1])
        solo.now = solo.raft.deadline
        solo.turn(.timeout)
        #expect(solo.raft.role == .preCandidate)
        solo.turn(.stateLost(Self.peer))
        #expect(solo.raft.role == .follower && solo.raft.deadline == .never)
    }
}
