import Primitives
import Testing

@testable import Consensus
@testable import Simulator

/// Satisfies and violates each election invariant.
struct InvariantElectionTests {
    private func grant(_ from: Int, _ to: Int, _ term: UInt64, isPreVote: Bool = false) -> SimulationEvent {
        .sent(
            from,
            message(from, to, term, .voteResponse(VoteResponse(granted: true, isPreVote: isPreVote))))
    }

    private func request(
        _ from: Int, _ to: Int, _ term: UInt64, last: LogPosition = .origin, isPreVote: Bool = false
    ) -> Message {
        message(
            from, to, term,
            .voteRequest(VoteRequest(last: last, isPreVote: isPreVote, isTransfer: false)))
    }

    @Test func `I1: detects two leaders in one term`() throws {
        let scene = try Scene(ElectionSafety())
        try scene.elect(0, term: 1)
        try scene.elect(1, term: 2)
        expectViolation("I1") { try scene.turn(2, term: 2, vote: 3) { $0.role = .leader } }
    }

    @Test func `I2: detects a decreasing term, commit index or revision`() throws {
        let scene = try Scene(MonotonicTerms())
        try scene.turn(0, term: 3)
        expectViolation("I2") { try scene.turn(0, term: 2) }
        let other = try Scene(MonotonicTerms())
        try other.elect(0, term: 1)
        try other.commit([entry(1, 1), put(2, 1, request: 1)], by: 0)
        expectViolation("I2") { try other.turn(1) { $0.commit = LogIndex(1) } }
        expectViolation("I2") { try other.turn(2) { $0.state.revision = Revision(1) } }
    }

    @Test func `I2: detects a durable term that is lost in a restart`() throws {
        let scene = try Scene(MonotonicTerms())
        try scene.turn(0, term: 3)
        try scene.sync(0)
        try scene.turn(0, term: 4)
        try scene.observations.recordDeath(scene.node(0), .power)
        var state = NodeState()
        state.term = Term(3)
        try scene.observations.recordStart(scene.node(0), state, log: LogGhost())
        try scene.observations.recordDeath(scene.node(0), .power)
        state.term = Term(2)
        expectViolation("I2") { try scene.observations.recordStart(scene.node(0), state, log: LogGhost()) }
    }

    @Test func `I3: detects a second vote, a changed vote and a vote sent before it is durable`() throws {
        let scene = try Scene(OneVotePerTerm())
        try scene.turn(0, term: 1, vote: 2)
        expectViolation("I3") { try scene.tell(self.grant(0, 1, 1)) }
        try scene.sync(0)
        try scene.tell(grant(0, 1, 1))
        expectViolation("I3") { try scene.tell(self.grant(0, 2, 1)) }
        expectViolation("I3") { try scene.turn(0, term: 1, vote: 3) }
        // A candidate's request is a vote for itself.
        expectViolation("I3") { try scene.turn(1, outputs: [.sent(1, self.request(1, 2, 1))]) }
    }

    @Test func `I4: detects a vote for a candidate whose log is behind, or an unrequested vote`() throws {
        let scene = try Scene(ElectionRestriction())
        try scene.turn(0, entries: [entry(1, 1), entry(2, 1)])
        let long = request(1, 0, 2, last: position(2, 1))
        try scene.turn(0, inputs: [.received(0, long)], term: 2, vote: 2)
        let short = request(2, 0, 3, last: position(1, 1))
        expectViolation("I4") { try scene.turn(0, inputs: [.received(0, short)], term: 3, vote: 3) }
        // Longer, but of an earlier term.
        try scene.turn(0, entries: [entry(3, 4)])
        let old = request(2, 0, 5, last: position(9, 3))
        expectViolation("I4") { try scene.turn(0, inputs: [.received(0, old)], term: 5, vote: 3) }
        expectViolation("I4") { try scene.turn(0, term: 6, vote: 2) }
    }

    @Test func `I5: detects a leader that votes for another node in its own term`() throws {
        let scene = try Scene(LeadersDontVote())
        try scene.elect(0, term: 1)
        try scene.tell(grant(0, 1, 2))
        expectViolation("I5") { try scene.tell(self.grant(0, 1, 1)) }
    }

    @Test func `I6: detects a pre-vote that changes the term or leader`() throws {
        let scene = try Scene(PreVotesChangeNothing())
        let requested = SimulationEvent.received(0, request(1, 0, 2, isPreVote: true))
        try scene.turn(0, inputs: [requested])
        try scene.turn(0, inputs: [requested, .received(0, request(1, 0, 2))], term: 2, vote: 2)
        expectViolation("I6") { try scene.turn(0, inputs: [requested], term: 3) }
        expectViolation("I6") { try scene.turn(0, inputs: [requested]) { $0.leader = NodeID(2) } }
    }

    @Test func `I7: detects a leader elected without a quorum of durable votes, or as a non-voter`() throws {
        let scene = try Scene(ElectedByVoters())
        try scene.elect(0, term: 1)
        // Three of three vote, but only the candidate's own vote is durable.
        for node in 0..<3 { try scene.turn(node, term: 2, vote: 2) { $0.role = .follower } }
        try scene.sync(1)
        expectViolation("I7") { try scene.turn(1) { $0.role = .leader } }
        let other = try Scene(ElectedByVoters())
        other.source.members = Configuration(
            voters: [NodeID(2), NodeID(3)], learners: [NodeID(1)])
        expectViolation("I7") { try other.elect(0, term: 1) }
    }

    @Test func `I8: detects activity by a dead or paused node`() throws {
        let scene = try Scene(StoppedNodesAreSilent())
        try scene.turn(0)
        try scene.observations.recordDeath(scene.node(0), .killed)
        expectViolation("I8") { try scene.turn(0) }
        scene.node(1).isPaused = true
        expectViolation("I8") { try scene.tell(self.grant(1, 2, 1)) }
    }

    @Test func `I29: detects configurations whose quorums need not intersect`() throws {
        let scene = try Scene(QuorumsIntersect(), count: 4)
        scene.source.members = Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)])
        scene.source.configurations[3] = Configuration(
            voters: [NodeID(1), NodeID(2), NodeID(3), NodeID(4)])
        try scene.turn(3) { $0.configurationIndex = LogIndex(2) }
        scene.source.configurations[3] = Configuration(voters: [NodeID(3), NodeID(4)])
        expectViolation("I29") { try scene.turn(3) { $0.configurationIndex = LogIndex(3) } }
        let joint = Configuration(
            voters: [NodeID(4), NodeID(5), NodeID(6)], outgoing: [NodeID(1), NodeID(2), NodeID(3)])
        let old = Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)])
        #expect(QuorumsIntersect.mustIntersect(joint, old))
        #expect(!QuorumsIntersect.mustIntersect(Configuration(voters: joint.voters), old))
        let many = Configuration(voters: (1...50).map { NodeID($0) })
        #expect(QuorumsIntersect.mustIntersect(many, Configuration(voters: (1...49).map { NodeID($0) })))
        #expect(!QuorumsIntersect.mustIntersect(many, Configuration(voters: (1...20).map { NodeID($0) })))
    }

    @Test func `I30: detects overlapping membership changes, or one before the term's first commit`() throws {
        func change(_ index: UInt64, _ term: UInt64, _ voters: [UInt64]) -> Entry {
            Entry(
                index: LogIndex(index), term: Term(term), kind: .configuration,
                payload: Configuration(voters: voters.map { NodeID($0) }).encode())
        }
        let scene = try Scene(OneChangeAtATime())
        try scene.elect(0, term: 1)
        expectViolation("I30") { try scene.turn(0, entries: [change(2, 1, [1, 2])]) }
        let other = try Scene(OneChangeAtATime())
        try other.elect(0, term: 1)
        try other.commit([entry(1, 1)], by: 0)
        try other.turn(0, entries: [change(2, 1, [1, 2])])
        expectViolation("I30") { try other.turn(0, entries: [change(3, 1, [1, 2, 3])]) }
    }

    @Test func `I31: detects a truncated configuration that is still in use`() throws {
        let members = Configuration(voters: [NodeID(1), NodeID(2)])
        let change = Entry(
            index: LogIndex(1), term: Term(1), kind: .configuration, payload: members.encode())
        let scene = try Scene(LatestConfiguration())
        scene.source.configurations[0] = members
        try scene.turn(0, entries: [change]) { $0.configurationIndex = LogIndex(1) }
        expectViolation("I31") { try scene.turn(0, entries: [entry(1, 2)]) }
        expectViolation("I31") { try scene.turn(1, entries: [change]) }
    }

    @Test func `transfer: detects a leader that appends during a leadership transfer`() throws {
        let scene = try Scene(TransferBlocksWrites())
        try scene.elect(0, term: 1)
        try scene.turn(0, entries: [entry(2, 1)]) { $0.transferTarget = NodeID(2) }
        try scene.turn(0)
        expectViolation("transfer") { try scene.turn(0, entries: [entry(3, 1)]) }
    }

    @Test func `quorum: detects a leader that does not step down after losing contact with a quorum`() throws
    {
        let scene = try Scene(LeadersCheckQuorum())
        scene.source.leadingSince = .zero
        scene.source.peers[0] = [2, 3].map {
            PeerView(
                id: NodeID($0), isLearner: false, match: .zero, next: LogIndex(1), state: .probe,
                appendsInFlight: 0, lastContact: nil)
        }
        try scene.elect(0, term: 1)
        scene.node(0).clock = .zero + .milliseconds(1100)
        for _ in 0..<8 { try scene.turn(0) }
        scene.node(0).clock = .zero + .milliseconds(1101)
        expectViolation("quorum") { for _ in 0..<8 { try scene.turn(0) } }
    }
}
