import Consensus
import Primitives
import Replication
import Store
import Testing

@Suite struct OldLevelTests {
    private static let oldLevels: [FormatLevel] = [.first, FormatLevel(4)]
    private let agreement: Store.Operation = .coordinate(.agree(.oldestServed))

    private func operations(_ effects: [ReplicaEffect]) -> [Store.Operation] {
        effects.appended.compactMap { try? Command(decoding: $0).operation }
    }

    /// Wins the election with one of the two other voters.
    private func elect(_ owner: inout ReplicaHarness) -> [ReplicaEffect] {
        owner.now = owner.replica.raft.deadline
        var effects: [ReplicaEffect] = owner.turn(.timeout)
        for isPreVote in [true, false] {
            let response: VoteResponse = VoteResponse(granted: true, isPreVote: isPreVote)
            effects += owner.turn(owner.message(.voteResponse(response), from: NodeID(2), term: Term(1)))
            effects += owner.sync()
        }
        #expect(owner.replica.raft.role == .leader)
        return effects
    }

    @Test(arguments: oldLevels)
    func `a leader proposes only the level, and serves once a majority has it`(level: FormatLevel) {
        var owner: ReplicaHarness = ReplicaHarness(level: level)
        var effects: [ReplicaEffect] = elect(&owner)
        let forward: Forward = Forward(term: Term(1), commands: [owner.command(3)])
        effects += owner.turn(owner.put(1), owner.read(2), .received(.forward(forward), from: NodeID(2)))
        effects += owner.turn(.changeMembers(Configuration(voters: [NodeID(1), NodeID(2)])))
        effects += owner.turn(owner.acknowledgement(of: LogIndex(1)))
        #expect(operations(effects) == [agreement] && owner.replica.raft.lastIndex == LogIndex(2))
        #expect(effects.readable.isEmpty && effects.rejected.isEmpty && effects.forwardRejections.isEmpty)
        #expect(owner.replica.raft.isReady && !owner.replica.isReady && owner.replica.currentAsOf == nil)
        #expect(owner.replica.deadline > owner.now)

        owner.commit()
        #expect(owner.replica.isReady && owner.replica.currentAsOf != nil)
        #expect(owner.replica.deadline <= owner.now)
        #expect(operations(owner.turn(.timeout)).count { $0 == ReplicaHarness.operation("key") } == 2)
        #expect(owner.commit().answered == [1])
    }

    @Test func `a new cluster raises its level before the writes that have waited`() {
        var owner = ReplicaHarness(level: .first)
        _ = elect(&owner)
        owner.turn(owner.put(1))
        owner.commit()
        let raise = Store.Operation.coordinate(.agree(.newest))
        let write = Write(
            token: 2, requestID: ReplicaHarness.request(2), operation: raise,
            deadline: owner.now + .seconds(9))
        let proposed = operations(owner.turn(.write(write)))
        #expect(proposed.suffix(2) == [raise, ReplicaHarness.operation("key")])
    }

    @Test(arguments: oldLevels)
    func `a follower forwards nothing, and its requests time out`(level: FormatLevel) {
        var owner: ReplicaHarness = ReplicaHarness(level: level)
        owner.follow()
        var effects: [ReplicaEffect] = owner.turn(owner.put(1), owner.read(2, timeout: .seconds(1)))
        effects += owner.wait(.seconds(3))
        #expect(effects.forwarded.isEmpty && effects.readIndexRequests.isEmpty)
        #expect(effects.rejected == [1: .noLeader] && effects.rejectedReads[2] != nil)
        #expect(owner.replica.currentAsOf == nil)
    }

    @Test func `a follower that has lost its disk forwards its no-op, and no client's write`() {
        var owner: ReplicaHarness = ReplicaHarness(level: .first)
        owner.follow()
        var noOp: Write = Write(
            token: 2, requestID: ReplicaHarness.request(2), operation: .compact(.zero),
            deadline: owner.now + .seconds(10))
        noOp.isInternal = true
        #expect(owner.turn(owner.put(1), .write(noOp)).forwarded == [2])
        let level: Command = Command(requestID: .none, time: owner.wall, operation: agreement)
        owner.turn(owner.append([level.encode()], from: NodeID(2), term: Term(1)))
        #expect((owner.sync() + owner.turn(.timeout)).forwarded == [1])
    }

    @Test func `a single node's first command is the level`() throws {
        let owner: ReplicaHarness = ReplicaHarness.alone(level: .first)
        let entry: Entry = try #require(owner.replica.cachedEntry(at: LogIndex(2)))
        #expect(try Command(decoding: entry.payload).operation == agreement)
        #expect(owner.replica.isReady)
    }
}
