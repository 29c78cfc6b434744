import Consensus
import Primitives
import Store
import Testing
import WAL

@testable import Replication

/// Tests how node 1 handles messages from other histories.
@Suite struct HistoryGuardTests {
    private static let wall = WallTime(milliseconds: 1_800_000_000_000)
    private static let foreign = HistoryStamp(id: HistoryID(99), since: LogIndex(2))
    private static let heartbeat = Message.Body.heartbeat(Heartbeat(commit: .zero, round: 1))
    private static let voteRequest = Message.Body.voteRequest(
        VoteRequest(last: LogPosition(index: LogIndex(9), term: Term(4)), isPreVote: false, isTransfer: true))

    private var node = Self.node(Self.bootstrapped)
    private var batch: UInt64 = 0
    private var now = Instant.zero

    private static func command(_ operation: Store.Operation, _ index: UInt64) -> [UInt8] {
        Command(requestID: RequestID(high: 1, low: index), time: wall, operation: operation).encode()
    }

    private static func identify(_ id: UInt64) -> Store.Operation {
        .act(IdentifyHistory { ($0.id, $0.clock) = (HistoryID(id), wall.milliseconds) })
    }

    /// A state with the identity 7 at index 2.
    private static var bootstrapped: Keyspace {
        var keyspace = Keyspace(level: .first)
        for operation in [.coordinate(.agree(.newest)), identify(7)] {
            let index = keyspace.appliedIndex.next
            _ = keyspace.apply(encoded: command(operation, index.rawValue), index: index, term: Term(1))
        }
        return keyspace
    }

    /// The same, just restored.
    private static var restored: Keyspace {
        var keyspace = bootstrapped
        keyspace.beginNewHistory()
        return keyspace
    }

    private static func node(_ keyspace: Keyspace, voters count: UInt64 = 3) -> RaftNode {
        let members = Configuration(voters: (1...count).map { NodeID($0) })
        let position = LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm)
        let base = SnapshotReference(position: position, configuration: members)
        let state = HardState(term: position.term, commit: position.index)
        let restored = Raft.Restored(hardState: state, snapshot: base, log: LogTerms(after: position))
        let raft = Raft(options: Raft.Options(id: NodeID(1)), restored: restored, seed: 1, now: .zero)
        let replica = Replica(
            raft: raft, keyspace: keyspace, configuration: members, tail: [], checkpoint: base, now: .zero)
        return RaftNode(
            cluster: ClusterID(7), peers: Array(members.voters.dropFirst()), replica: replica, incarnation: 1)
    }

    private var stamp: HistoryStamp { node.replica.keyspace.history }

    private mutating func endTurn() {
        var effects: [NodeEffect] = []
        node.endTurn(at: now, wall: Self.wall, into: &effects)
    }

    /// Handles a request as the server does. Returns whether it was rejected.
    @discardableResult
    private mutating func receive(
        _ body: Message.Body, from peer: UInt64, term: UInt64 = 5, _ stamp: HistoryStamp,
        unapplied: UInt64? = nil
    ) -> Bool {
        batch += 1
        let message = Message(from: NodeID(peer), to: NodeID(1), term: Term(term), body: body)
        var envelope = Envelope(
            cluster: ClusterID(7), from: NodeID(peer), to: NodeID(1), incarnation: 5, batch: batch,
            messages: [.consensus(message)])
        (envelope.history, envelope.unappliedHistoryID) = (stamp, unapplied.map { HistoryID($0) })
        let isRejected = node.rejectsHistory(of: envelope)
        if !isRejected {
            node.step(
                .peerRequest(PeerRequestID(batch), envelope), at: now, wall: Self.wall)
        }
        endTurn()
        return isRejected
    }

    private mutating func isRejected(by peer: UInt64) {
        node.recordForeignHistory(of: NodeID(peer))
        endTurn()
    }

    @Test mutating func `a node follows a leader of its own history and rejects one of another`() {
        let rejected = receive(Self.heartbeat, from: 2, Self.foreign)
        #expect(rejected && node.replica.raft.leader == nil && node.replica.raft.term == Term(1))
        receive(Self.heartbeat, from: 3, stamp)
        #expect(node.replica.raft.leader == NodeID(3) && node.outOfService == nil)
    }

    @Test mutating func `a leader with no applied history ID must have the follower's ID in its log`() {
        receive(Self.heartbeat, from: 2, HistoryStamp())
        receive(Self.heartbeat, from: 2, HistoryStamp(), unapplied: 99)
        #expect(node.replica.raft.leader == nil)
        receive(Self.heartbeat, from: 2, HistoryStamp(), unapplied: 7)
        #expect(node.replica.raft.leader == NodeID(2))
    }

    @Test mutating func `an empty node follows any history`() {
        node = Self.node(Keyspace(level: .first))
        receive(Self.heartbeat, from: 2, HistoryStamp(origin: 3, id: HistoryID(99), since: LogIndex(40)))
        #expect(node.replica.raft.leader == NodeID(2))
    }

    @Test mutating func `an empty bootstrap member votes for a fellow bootstrap member with a history ID`() {
        node = Self.node(Keyspace(level: .first))
        let founders = (1...3).map { BootstrapDisk(node: NodeID($0), disk: 10 + $0) }
        var entitlement = VoteEligibility(
            localID: NodeID(1), peers: [NodeID(2), NodeID(3)],
            voterState: VoterState(disk: 11, hasVote: true, bootstrapDisks: founders), newDisk: 5, at: now)
        let reply = PeerStateReply(
            voterState: .voterState(VoterState(disk: 12, hasVote: true, bootstrapDisks: founders)))
        _ = entitlement.handle(reply, to: 1, from: NodeID(2), &node, at: now, wall: Self.wall)
        receive(Self.voteRequest, from: 2, Self.foreign)
        #expect(node.replica.raft.vote == NodeID(2))
    }

    @Test mutating func `an empty node does not vote for a candidate from another history`() {
        node = Self.node(Keyspace(level: .first))
        receive(Self.voteRequest, from: 2, Self.foreign)
        #expect(node.replica.raft.vote == nil)
        receive(Self.voteRequest, from: 3, HistoryStamp())
        #expect(node.replica.raft.vote == NodeID(3))
    }

    @Test mutating func `a node is out of service while most voters have another history`() {
        isRejected(by: 2)
        #expect(node.outOfService == nil)
        isRejected(by: 3)
        #expect(node.outOfService == .foreignHistory)
        node.step(.peerResponded(NodeID(3), batch: 1, nil), at: now, wall: Self.wall)
        endTurn()
        #expect(node.outOfService == nil && node.historyGuard.foreignPeers == [NodeID(2)])
    }

    @Test mutating func `a node with a leader stays in service`() {
        receive(Self.heartbeat, from: 3, stamp)
        isRejected(by: 2)
        isRejected(by: 3)
        #expect(node.outOfService == nil)
    }

    @Test mutating func `a long-silent leader does not keep a node in service`() {
        receive(Self.heartbeat, from: 3, stamp)
        // No timeout is delivered, as on a learner.
        now = .zero + HistoryGuard.leaderTimeout
        receive(Self.heartbeat, from: 2, Self.foreign)
        #expect(node.replica.raft.leader == NodeID(3) && node.outOfService == .foreignHistory)
    }

    @Test mutating func `a sole bootstrap voter goes out of service when another cluster asks for its vote`()
    {
        node = Self.node(Self.bootstrapped, voters: 1)
        receive(Self.voteRequest, from: 2, Self.foreign)
        #expect(node.outOfService == .claimedByOtherHistory)
    }

    @Test mutating func `a restored sole voter goes out of service for a foreign leader, not a candidate`() {
        node = Self.node(Self.restored, voters: 1)
        let rejected = receive(Self.voteRequest, from: 2, Self.foreign)
        #expect(rejected && node.outOfService == nil)
        receive(Self.heartbeat, from: 2, Self.foreign)
        #expect(node.outOfService == .claimedByOtherHistory)
    }

    @Test mutating func `members restored from different backups reject each other`() {
        node = Self.node(Self.restored)
        let rejected = receive(Self.voteRequest, from: 2, HistoryStamp(origin: 3))
        #expect(rejected && node.replica.raft.vote == nil)
        receive(Self.voteRequest, from: 3, stamp)
        #expect(node.replica.raft.vote == NodeID(3))
    }

    @Test(arguments: [(3, false), (2, true)] as [(UInt64, Bool)])
    mutating func `a candidate with a foreign unapplied history ID gets a vote only if quorum needs it`(
        voters: UInt64, isNeeded: Bool
    ) {
        node = Self.node(Self.restored, voters: voters)
        receive(Self.voteRequest, from: 2, stamp, unapplied: 99)
        #expect((node.replica.raft.vote != nil) == isNeeded)
    }

    /// An append that gives the restored state an identity at index 3.
    private func appendIdentity(_ id: UInt64, term: UInt64) -> Message.Body {
        let payload = Self.command(Self.identify(id), 3)
        let entry = Entry(index: LogIndex(3), term: Term(term), kind: .command, payload: payload)
        let previous = LogPosition(index: LogIndex(2), term: Term(1))
        return .append(Append(previous: previous, entries: [entry], commit: LogIndex(2)))
    }

    @Test(arguments: [true, false])
    mutating func `two restores of one backup do not merge their logs`(isSameTerm: Bool) {
        node = Self.node(Self.restored)
        receive(appendIdentity(98, term: 2), from: 2, term: 2, stamp, unapplied: 98)
        let matching = Append(
            previous: LogPosition(index: LogIndex(3), term: Term(2)), entries: [], commit: LogIndex(3))
        let rejected = [
            isSameTerm
                ? receive(appendIdentity(99, term: 2), from: 2, term: 2, stamp, unapplied: 99)
                : receive(.append(matching), from: 3, term: 3, stamp, unapplied: 99),
            // By itself this would pass.
            receive(Self.heartbeat, from: 3, term: 4, stamp, unapplied: 99),
        ]
        #expect(rejected == [true, true] && node.replica.raft.commit == LogIndex(2))
        now = .zero + HistoryGuard.leaderTimeout
        endTurn()
        #expect(node.outOfService == .foreignHistory)
    }

    @Test(arguments: [true, false])
    mutating func `a log with another entry in the place of the leader's ID is not continued`(matches: Bool) {
        node = Self.node(Self.restored)
        let entry = Entry(
            index: LogIndex(3), term: Term(2), kind: .command,
            payload: Self.command(.coordinate(.agree(.oldestServed)), 3))
        let base = LogPosition(index: LogIndex(2), term: Term(1))
        receive(
            .append(Append(previous: base, entries: [entry], commit: base.index)), from: 2, term: 2, stamp)
        // A stale entry of the same history has another term, and Raft replaces it.
        let previous = LogPosition(index: entry.index, term: Term(matches ? 2 : 3))
        let rejected = receive(
            .append(Append(previous: previous, entries: [], commit: entry.index)), from: 3, term: 3,
            HistoryStamp(origin: stamp.origin, id: HistoryID(99), since: entry.index))
        #expect(rejected == matches && node.replica.raft.commit == base.index)
    }

    @Test mutating func `a deposed leader's queued messages are not sent with its newer stamp`() {
        receive(Self.heartbeat, from: 3, term: 5, stamp)
        func message(_ body: Message.Body, term: UInt64) -> PeerMessage {
            .consensus(Message(from: NodeID(1), to: NodeID(2), term: Term(term), body: body))
        }
        let stale = [message(Self.heartbeat, term: 4), message(appendIdentity(98, term: 4), term: 4)]
        let current = [message(Self.heartbeat, term: 5)]
        let sent = node.envelope(stale + current, 1, to: NodeID(2))
        #expect(sent.messages == current)
    }

    @Test mutating func `an uncommitted history ID is overwritten`() {
        node = Self.node(Self.restored)
        receive(appendIdentity(98, term: 2), from: 2, term: 2, stamp, unapplied: 98)
        receive(appendIdentity(99, term: 3), from: 3, term: 3, stamp, unapplied: 99)
        #expect(node.replica.firstUnappliedIdentity()?.id == HistoryID(99))
    }

    /// Member 4 has joined only the other history.
    @Test(arguments: [2, 4] as [UInt64])
    mutating func `a leaderless node goes out of service on hearing from another history's leader`(
        leader: UInt64
    ) {
        receive(Self.heartbeat, from: leader, Self.foreign)
        #expect(node.outOfService == .foreignHistory)
        receive(Self.heartbeat, from: 3, stamp)
        #expect(node.outOfService == nil)
    }

    @Test mutating func `an old cluster's commit index does not stop a restored member from campaigning`() {
        node = Self.node(Self.restored)
        node.recordCommitted(LogPosition(index: LogIndex(40), term: Term(3)), at: now, wall: Self.wall)
        node.step(.timeout, at: now + .seconds(10), wall: Self.wall)
        #expect(node.replica.raft.role == .preCandidate)
    }

    @Test mutating func `a restored member follows, but does not vote for, an earlier restore of its backup`()
    {
        node = Self.node(Self.restored)
        let earlier = HistoryStamp(origin: stamp.origin, id: HistoryID(99), since: LogIndex(4))
        receive(Self.voteRequest, from: 2, earlier)
        #expect(node.replica.raft.vote == nil)
        receive(Self.heartbeat, from: 2, earlier)
        #expect(node.replica.raft.leader == NodeID(2))
    }
}
