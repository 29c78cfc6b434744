import Consensus
import Primitives
import Testing

@testable import Simulator

/// Tests the invariants with states that violate them.
@Suite struct ModelCheckerInvariantTests {
    private typealias Invariants = ModelChecker.Invariants

    private static let member = ModelChecker.Member(founding: NodeID(1), ModelChecker.Bounds())

    private static func message(_ body: Message.Body, term: UInt64 = 1) -> Message {
        Message(from: NodeID(1), to: NodeID(2), term: Term(term), body: body)
    }

    private static func vote(_ granted: Bool) -> Message.Body {
        .voteResponse(VoteResponse(granted: granted, isPreVote: false))
    }

    @Test func `each invariant has a unique name and a description`() {
        let names = ModelChecker.invariants.map(\.name)
        #expect(Set(names).count == names.count)
        #expect(names.count >= 20)
        #expect(ModelChecker.invariants.allSatisfy { $0.words.last == "." })
    }

    @Test func `sending a term, vote or acknowledgement before it is durable is a violation`() {
        var member = Self.member
        let vote = Self.message(Self.vote(true))
        let heartbeat = Self.message(.heartbeatResponse(round: 0))
        let response = Self.message(
            .appendResponse(AppendResponse(previous: .origin, outcome: .matched(upTo: LogIndex(1)))))
        #expect(Invariants.failure(sending: heartbeat, member)?.invariant == "durable term")
        member.disk.hardState.term = Term(1)
        #expect(Invariants.failure(sending: heartbeat, member) == nil)
        #expect(Invariants.failure(sending: vote, member)?.invariant == "durable vote")
        member.disk.hardState.vote = NodeID(2)
        #expect(Invariants.failure(sending: vote, member) == nil)
        #expect(Invariants.failure(sending: response, member)?.invariant == "durable entries")
        let entry = Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: [])
        member.disk.log.entries = [entry]
        member.written.entries = [entry]
        #expect(Invariants.failure(sending: response, member) == nil)
    }

    @Test func `a hard state that regresses or changes its vote is a violation`() {
        let old = HardState(term: Term(2), vote: NodeID(1), commit: LogIndex(3))
        func failure(_ term: UInt64, _ vote: UInt64?, _ commit: UInt64) -> Bool {
            let new = HardState(term: Term(term), vote: vote.map { NodeID($0) }, commit: LogIndex(commit))
            return Invariants.failure(writing: new, over: old) != nil
        }
        #expect(!failure(2, 1, 3) && !failure(2, 1, 4) && !failure(3, nil, 3) && !failure(3, 2, 3))
        #expect(failure(1, 1, 3) && failure(2, 2, 3) && failure(2, nil, 3) && failure(2, 1, 2))
    }

    @Test func `the ghost state detects two leaders, invalid commits and stale reads`() {
        var ghost = ModelChecker.Ghost()
        #expect(ghost.elected(0, in: 1) == nil)
        #expect(ghost.elected(0, in: 1) == nil)
        #expect(ghost.elected(1, in: 2) == nil)
        #expect(ghost.elected(2, in: 1)?.invariant == "election safety")
        ghost.append(1, committedIn: 1)
        ghost.openRead(0, at: 2)
        ghost.append(1 | 1 << 5, committedIn: 1)
        ghost.openRead(1, at: 0)
        #expect(ghost.committedLogText == "1 1c")
        #expect(ghost.responded(0, 1) == nil)
        #expect(ghost.responded(0, 1)?.invariant == "answered once")
        #expect(ghost.responded(1, 1)?.invariant == "fresh reads")
        ghost.openRead(2, at: 1)
        ghost.closeReads(of: 1)
        #expect(!ghost.isOpen(2))
        ghost.openRead(3, at: 1)
        #expect(ghost.responded(3, nil) == nil)
    }

    @Test func `the invariants distinguish violating cluster states from valid ones`() throws {
        // Node 1 leads, all have its first entry.
        var bounds = ModelChecker.Bounds()
        bounds.start = .led
        var nodes: [ModelChecker.Summary] = []
        var members: [ModelChecker.Member] = []
        let explorer = ModelChecker.Explorer(bounds)
        for action in explorer.prelude.reversed() where members.isEmpty || members.count < 3 {
            // The last state of each node that took a step.
            if !members.contains(where: { Int($0.raft.id.rawValue) == action.node + 1 }) {
                members.append(Self.last(of: action.node, explorer))
            }
        }
        members.sort { $0.raft.id < $1.raft.id }
        nodes = members.map { ModelChecker.Summary($0) }
        try #require(nodes.count == 3 && nodes[0].role == .leader)
        var ghost = ModelChecker.Ghost()
        ghost.append(1, committedIn: 1)
        for changed in 0..<3 { #expect(Invariants.failure(in: nodes, changed: changed, ghost) == nil) }
        #expect(
            Invariants.failure(in: nodes, changed: 1, ModelChecker.Ghost())?.invariant
                == "state machine safety")
        // One node has a different entry on disk.
        var other = members[1]
        other.written.entries[0].kind = .command
        other.disk.log.entries[0].kind = .command
        nodes[1] = ModelChecker.Summary(other)
        #expect(Invariants.failure(in: nodes, changed: 1, ghost)?.invariant == "log matching")
        // Two nodes have lost their entries.
        for index in 1...2 {
            var empty = members[index]
            empty.disk.log.entries = []
            nodes[index] = ModelChecker.Summary(empty)
        }
        #expect(Invariants.failure(in: nodes, changed: 1, ghost)?.invariant == "committed is durable")
        // An entry was committed that the leader never had.
        var ahead = ModelChecker.Ghost()
        ahead.append(1 | 1 << 5, committedIn: 0)
        nodes = members.map { ModelChecker.Summary($0) }
        #expect(Invariants.leaderCompleteness.failure(nodes, 0, ahead) != nil)
        // Two voters have not voted.
        for index in 1...2 {
            var fresh = members[index]
            fresh.disk.hardState.vote = nil
            nodes[index] = ModelChecker.Summary(fresh)
        }
        #expect(Invariants.electedByQuorum.failure(nodes, 0, ghost) != nil)
    }

    /// Returns a node's state after the setup steps.
    private static func last(of node: Int, _ explorer: borrowing ModelChecker.Explorer) -> ModelChecker.Member
    {
        var member = ModelChecker.Member(founding: NodeID(UInt64(node + 1)), explorer.bounds)
        for action in explorer.prelude where action.node == node {
            let message = action.kind == .deliver ? explorer.messages[Int(action.operand)] : nil
            member = ModelChecker.Turn(member, action, message, explorer.bounds).member
        }
        return member
    }
}
