import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct LinkTestTests {
    private var subject = DrivenNode()

    init() {
        let base = subject.node.replica.checkpoint
        subject.node.replica = Replica(
            raft: subject.node.replica.raft, keyspace: Keyspace(), configuration: UnknownPeerTests.founders,
            tail: [], checkpoint: base, now: .zero)
    }

    private static func isPadded(_ post: Envelope) -> Bool {
        post.messages.contains(.padding(LinkTest.paddingBytes))
    }

    private mutating func elect() {
        subject.wait(1_000)
        for isPreVote in [true, false] {
            subject.receive(
                .voteResponse(VoteResponse(granted: true, isPreVote: isPreVote)), from: 2, term: 1)
        }
        #expect(subject.node.replica.raft.role == .leader)
    }

    /// Leads for five seconds, and returns whether a transfer began.
    private mutating func lead(losingLargeRequestsTo peers: [UInt64], reportedBy reporters: [UInt64] = [])
        -> Bool
    {
        var hasTransferred = false
        for _ in 0..<50 {
            for peer in UInt64(2)...3 { subject.receive(.heartbeatResponse(round: 0), from: peer, term: 1) }
            for peer in reporters { subject.receive(.linkFailures(3), from: peer) }
            subject.finishPosts { Self.isPadded($0) && peers.contains($0.to.rawValue) ? true : nil }
            subject.wait(100)
            if subject.node.replica.raft.transferTarget != nil { hasTransferred = true }
        }
        return hasTransferred
    }

    @Test(arguments: [[], [2], [2, 3]] as [[UInt64]])
    mutating func `a leader hands over if large requests reach no quorum`(peers: [UInt64]) {
        elect()
        subject.finishPosts { $0.to == NodeID(2) ? true : nil }
        let hasTransferred = lead(losingLargeRequestsTo: peers)
        #expect(hasTransferred == (peers.count == 2))
        #expect(subject.node.unreachedPeers.map(\.rawValue) == peers)
    }

    @Test(arguments: [[2], [2, 3]] as [[UInt64]])
    mutating func `a leader hands over if no quorum reaches it`(reporters: [UInt64]) {
        elect()
        let hasTransferred = lead(losingLargeRequestsTo: [], reportedBy: reporters)
        #expect(hasTransferred == (reporters.count == 2))
    }

    @Test mutating func `leadership does not move to a node with a bad link until it has recovered`() {
        elect()
        _ = lead(losingLargeRequestsTo: [], reportedBy: [2])
        subject.receive(.transfer(to: NodeID(2)), from: 2)
        #expect(subject.node.replica.raft.transferTarget == nil && !subject.node.isSuccessor(NodeID(2)))
        _ = lead(losingLargeRequestsTo: [])
        #expect(subject.node.isSuccessor(NodeID(2)) && subject.node.linkTests.byPeer.isEmpty)
    }

    @Test mutating func `a follower answers a test with its own, and reports failures in its responses`() {
        subject.heartbeat()
        subject.receive(.padding(1), from: 2)
        for _ in 0..<30 {
            subject.finishPosts { _ in false }
            subject.wait(100)
            subject.heartbeat()
        }
        #expect(subject.responses.contains(.linkFailures(3)))
    }
}
