import Consensus
import Primitives
import Testing
import WAL

@testable import Replication

/// Tests how long a starting node waits for its peers' replies.
@Suite struct StaleDiskCheckTests {
    private static let peers = [NodeID(2), NodeID(3)]

    @Test func `the check queries all peers at once and passes when each replied or is unreachable`() {
        var node = StaleDiskCheck(peers: Self.peers, at: .zero)
        #expect(node.dueQueries(at: .zero).map(\.node) == Self.peers)
        node.record(NodeID(2), hasReplied: true, at: .zero)
        #expect(!node.isSatisfied(at: .zero))
        node.record(NodeID(3), hasReplied: false, at: .zero)
        #expect(node.isSatisfied(at: .zero) && !node.isOver(at: .zero))
    }

    @Test func `the check waits only briefly for one silent peer, or for all of them`() {
        var node = StaleDiskCheck(peers: Self.peers, at: .zero)
        let silent = node
        node.record(NodeID(2), hasReplied: true, at: .zero + .milliseconds(5))
        #expect(!node.isSatisfied(at: .zero + .milliseconds(304)))
        #expect(node.isSatisfied(at: .zero + .milliseconds(305)))
        #expect(
            !silent.isSatisfied(at: .zero + .milliseconds(999)) && silent.isSatisfied(at: .zero + .seconds(1))
        )
    }

    @Test func `a peer that has not replied is queried again, up to a time limit`() {
        var node = StaleDiskCheck(peers: Self.peers, at: .zero)
        var (now, count) = (Instant.zero, 0)
        while !node.isOver(at: now) {
            for request in node.dueQueries(at: now) {
                node.record(request.node, hasReplied: request.node == NodeID(2), at: now)
                count += 1
            }
            now = node.deadline(hasVote: true)
        }
        #expect(now == .zero + .seconds(30) && (20...60).contains(count), "\(count) questions")
    }

    @Test func `a peer state reply round-trips through its encoding, and invalid text is rejected`() {
        let voterState = VoterState(disk: 7, hasVote: true)
        let known = LastKnownPeerState(term: Term(5), matchIndex: LogIndex(20), hasVoted: true)
        for reply in [
            PeerStateReply(voterState: .voterState(voterState), lastKnownState: known),
            PeerStateReply(voterState: .none, lastKnownState: LastKnownPeerState(term: Term(1))),
            PeerStateReply(voterState: .voterState(voterState)), PeerStateReply(voterState: .none),
        ] {
            #expect(PeerStateReply(decoding: reply.encode()) == reply)
        }
        for text in ["remembers", "remembers term 5 entry 20 vote perhaps\n", "remembers term 5\n", "x"] {
            #expect(PeerStateReply(decoding: Array(text.utf8)) == nil, "\(text)")
        }
    }
}
