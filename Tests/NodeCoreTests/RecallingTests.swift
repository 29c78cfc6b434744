import Consensus
import Primitives
import Testing
import WAL

@testable import NodeCore

/// Tests how long a starting node waits for its peers' replies.
@Suite struct RecallingTests {
    private static let peers = [NodeID(2), NodeID(3)]

    @Test func `it asks all at once, and is satisfied when each has answered or can't be reached`() {
        var node = Recalling(peers: Self.peers, at: .zero)
        #expect(node.questions(at: .zero).map(\.node) == Self.peers)
        node.note(NodeID(2), hasAnswered: true, at: .zero)
        #expect(!node.isSatisfied(at: .zero))
        node.note(NodeID(3), hasAnswered: false, at: .zero)
        #expect(node.isSatisfied(at: .zero) && !node.isOver(at: .zero))
    }

    @Test func `it does not wait for long for one that is silent, nor for all`() {
        var node = Recalling(peers: Self.peers, at: .zero)
        let silent = node
        node.note(NodeID(2), hasAnswered: true, at: .zero + .milliseconds(5))
        #expect(!node.isSatisfied(at: .zero + .milliseconds(304)))
        #expect(node.isSatisfied(at: .zero + .milliseconds(305)))
        #expect(
            !silent.isSatisfied(at: .zero + .milliseconds(999)) && silent.isSatisfied(at: .zero + .seconds(1))
        )
    }

    @Test func `who has not answered is asked again, up to a limit`() {
        var node = Recalling(peers: Self.peers, at: .zero)
        var (now, count) = (Instant.zero, 0)
        while !node.isOver(at: now) {
            for question in node.questions(at: now) {
                node.note(question.node, hasAnswered: question.node == NodeID(2), at: now)
                count += 1
            }
            now = node.deadline(hasVote: true)
        }
        #expect(now == .zero + .seconds(30) && (20...60).contains(count), "\(count) questions")
    }

    @Test func `a testimony is read as it was written, and nothing else is`() {
        let standing = Standing(disk: 7, hasVote: true)
        let known = Recollection(term: Term(5), held: LogIndex(20), hasVoted: true)
        for testimony in [
            Testimony(standing: .standing(standing), recollection: known),
            Testimony(standing: .none, recollection: Recollection(term: Term(1))),
            Testimony(standing: .standing(standing)), Testimony(standing: .none),
        ] {
            #expect(Testimony(decoding: testimony.encode()) == testimony)
        }
        for text in ["remembers", "remembers term 5 entry 20 vote perhaps\n", "remembers term 5\n", "x"] {
            #expect(Testimony(decoding: Array(text.utf8)) == nil, "\(text)")
        }
    }
}
