import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Node 1 of three, with the time and its peers' side of the exchange.
struct DrivenNode {
    var node = UnknownPeerTests.node(Keyspace())
    var now = Instant.zero
    /// The requests without an outcome, and the messages of all responses.
    var posts: [Envelope] = []
    var responses: [PeerMessage] = []
    private var batch: UInt64 = 0

    mutating func step(_ event: NodeEvent) {
        var effects: [NodeEffect] = []
        node.step(event, at: now, wall: WallTime(milliseconds: 1))
        node.endTurn(at: now, wall: WallTime(milliseconds: 1), into: &effects)
        for effect in effects {
            switch effect {
            case .post(let envelope): posts.append(envelope)
            case .respond(_, let envelope): responses += envelope.messages
            case .log(.persist(let persist)):
                step(.log(.persisted(sequence: persist.sequence, thenSend: persist.thenSend)))
            default: break
            }
        }
    }

    mutating func receive(_ message: PeerMessage, from peer: UInt64) {
        batch += 1
        let envelope = Envelope(
            cluster: ClusterID(7), from: NodeID(peer), to: NodeID(1), incarnation: 5, batch: batch,
            messages: [message])
        step(.peerRequest(PeerRequestID(batch), envelope))
    }

    mutating func receive(_ body: Message.Body, from peer: UInt64, term: UInt64 = 5) {
        receive(
            .consensus(Message(from: NodeID(peer), to: NodeID(1), term: Term(term), body: body)), from: peer)
    }

    mutating func heartbeat() { receive(.heartbeat(Heartbeat(commit: .zero, round: 1)), from: 2) }

    mutating func wait(_ milliseconds: Int) {
        now = now + .milliseconds(milliseconds)
        step(.timeout)
    }

    /// Ends the requests in flight. Nil stands for a response.
    mutating func finishPosts(reached: (Envelope) -> Bool?) {
        for post in exchange(&posts, with: []) {
            step(
                reached(post).map { .peerFailed(post.to, batch: post.batch, reached: $0) }
                    ?? .peerResponded(post.to, batch: post.batch, nil))
        }
    }
}

struct LeaderCheckTests {
    private var subject = DrivenNode()
    private var campaigns: Bool { subject.node.replica.raft.role == .preCandidate }

    init() {
        subject.heartbeat()
        subject.finishPosts { _ in nil }
        subject.step(.peerDisconnected(NodeID(2)))
    }

    @Test mutating func `a leader that responds stays, and is not asked after each request`() {
        #expect(subject.posts.map(\.to) == [NodeID(2)])
        subject.finishPosts { _ in nil }
        for _ in 0..<5 {
            subject.wait(100)
            #expect(!campaigns)
            subject.heartbeat()
            subject.step(.peerDisconnected(NodeID(2)))
        }
        #expect(subject.posts.isEmpty)
    }

    @Test(arguments: [(false, 1, true), (true, 2, false), (true, 3, true)])
    mutating func `a refused connection or repeated failures start a campaign`(
        reached: Bool, failures: Int, expected: Bool
    ) {
        for _ in 0..<failures { subject.finishPosts { _ in reached } }
        subject.wait(50)
        #expect(campaigns == expected)
    }

    @Test mutating func `a check without an outcome starts a campaign before the election timeout`() {
        subject.wait(200)
        subject.wait(50)
        #expect(campaigns)
    }

    @Test mutating func `a failed check means nothing once the leader has connected again`() {
        subject.heartbeat()
        subject.finishPosts { _ in false }
        subject.wait(300)
        #expect(!campaigns)
    }

    @Test(arguments: [false, true]) mutating func `a pre-vote waits for the check`(isGone: Bool) {
        let request = VoteRequest(last: .origin, isPreVote: true, isTransfer: false)
        subject.receive(.voteRequest(request), from: 3, term: 6)
        subject.finishPosts { _ in isGone ? false : nil }
        let votes = (subject.posts.flatMap(\.messages) + subject.responses).compactMap { message -> Bool? in
            guard case .consensus(let message) = message, case .voteResponse(let vote) = message.body else {
                return nil
            }
            return vote.granted
        }
        #expect(votes == [isGone])
    }
}
