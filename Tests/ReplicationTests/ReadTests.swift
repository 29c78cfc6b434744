import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct ReadTests {
    private func response(
        _ owner: ReplicaHarness, _ request: UInt64, _ index: UInt64?, from leader: UInt64 = 2
    )
        -> ReplicaEvent
    {
        owner.message(
            .readIndexResponse(token: request, index: index.map { LogIndex($0) }), from: NodeID(leader))
    }

    @Test func `the reads of one turn share one ReadIndex request`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        let effects = owner.turn(owner.read(1), owner.read(2), owner.read(3))
        let request = try #require(effects.readIndexRequests.first)
        #expect(effects.readIndexRequests.count == 1)
        #expect(effects.readable.isEmpty)
        #expect(owner.turn(response(owner, request, 1)).readable == [1, 2, 3])
        #expect(owner.replica.isIdle)
    }

    @Test func `a leader confirms its reads with one round of heartbeats`() {
        var owner = ReplicaHarness()
        owner.lead()
        let effects = owner.turn(owner.read(1), owner.read(2))
        #expect(effects.readable.isEmpty)
        let rounds = effects.messages.compactMap { message -> UInt64? in
            if case .heartbeat(let heartbeat) = message.body { heartbeat.round } else { nil }
        }
        #expect(rounds == [1, 1])
        #expect(owner.turn(owner.message(.heartbeatResponse(round: 1), from: NodeID(3))).readable == [1, 2])
    }

    @Test func `a single-node cluster serves reads at once and writes after a sync`() {
        var owner = ReplicaHarness(members: Configuration(voters: [ReplicaHarness.id]))
        for _ in 0..<4 {
            owner.turn(.timeout)
            owner.sync()
        }
        #expect(owner.replica.raft.isReady)
        #expect(owner.turn(owner.read(1)).readable == [1])
        owner.turn(owner.put(2))
        #expect(owner.sync().answered == [2])
    }

    @Test func `reads queued at the in-flight limit share the next ReadIndex request`()
        throws
    {
        var limits = Replica.Limits()
        limits.readRounds = 1
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let first = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
        #expect(owner.turn(owner.read(2)).readIndexRequests.isEmpty)
        #expect(owner.turn(owner.read(3)).readIndexRequests.isEmpty)
        let effects = owner.turn(response(owner, first, 1))
        #expect(effects.readable == [1])
        let second = try #require(effects.readIndexRequests.first)
        #expect(owner.turn(response(owner, second, 1)).readable == [2, 3])
    }

    @Test func `a read never uses a ReadIndex request that was sent before the read arrived`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        let first = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
        let second = try #require(owner.turn(owner.read(2)).readIndexRequests.first)
        #expect(owner.turn(response(owner, first, 1)).readable == [1])
        #expect(owner.turn(response(owner, second, 1)).readable == [2])
    }

    @Test func `an unanswered ReadIndex request is retried, and either response releases the read`() throws {
        for answersFirst in [true, false] {
            var owner = ReplicaHarness()
            owner.follow()
            let first = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
            owner.turn(owner.message(.heartbeat(Heartbeat(commit: LogIndex(1), round: 0)), from: NodeID(2)))
            #expect(owner.wait(.milliseconds(299)).readIndexRequests.isEmpty)
            let second = try #require(owner.wait(.milliseconds(1)).readIndexRequests.first)
            #expect(first != second)
            #expect(owner.turn(response(owner, answersFirst ? first : second, 1)).readable == [1])
            #expect(owner.turn(response(owner, answersFirst ? second : first, 1)).readable.isEmpty)
            #expect(owner.replica.isIdle)
        }
    }

    @Test func `a ReadIndex request is retried after a delay when the leader is unreachable`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.read(1))
        #expect(owner.turn(.peerUnreachable(NodeID(3))).readIndexRequests.isEmpty)
        #expect(owner.wait(.milliseconds(10)).readIndexRequests.isEmpty)
        #expect(owner.turn(.peerUnreachable(NodeID(2))).readIndexRequests.isEmpty)
        #expect(owner.wait(.milliseconds(5)).readIndexRequests.count == 1)
    }

    @Test func `a read is released once the applied index reaches its read index`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        let request = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
        #expect(owner.turn(response(owner, request, 3)).readable.isEmpty)
        #expect(owner.turn(owner.append([owner.command(8)], from: NodeID(2), term: Term(1))).readable.isEmpty)
        #expect(owner.turn(owner.append([owner.command(9)], from: NodeID(2), term: Term(1))).readable == [1])
    }

    @Test func `a follower's pending read is retried with the new leader`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.read(1))
        // The new term is durable before any message is sent in it.
        let effects = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2))) + owner.sync()
        let request = try #require(effects.readIndexRequests.first)
        #expect(owner.turn(response(owner, request, 2, from: 3)).readable == [1])
    }

    @Test func `a deposed leader retries its pending reads with the new leader`() throws {
        var owner = ReplicaHarness()
        owner.lead()
        owner.turn(owner.read(1))
        let term = owner.replica.raft.term.next
        let effects = owner.turn(owner.append([nil], from: NodeID(3), term: term)) + owner.sync()
        let request = try #require(effects.readIndexRequests.first)
        #expect(owner.turn(response(owner, request, 2, from: 3)).readable == [1])
    }

    @Test func `a ReadIndex request rejected by a non-leader is retried after a delay`() throws {
        var owner = ReplicaHarness()
        owner.follow()
        let request = try #require(owner.turn(owner.read(1)).readIndexRequests.first)
        #expect(owner.turn(response(owner, request, nil)).readIndexRequests.isEmpty)
        #expect(owner.wait(.milliseconds(5)).readIndexRequests.count == 1)
    }

    @Test func `a read that times out is rejected with noQuorum or noLeader`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.read(1, timeout: .milliseconds(400)))
        #expect(owner.wait(.milliseconds(400)).rejectedReads == [1: .noQuorum])
        // The leader is gone for good.
        owner.turn(owner.read(2, timeout: .seconds(20)))
        let effects = owner.wait(.seconds(19))
        #expect(effects.rejectedReads == [2: .noLeader])
        #expect(effects.readable.isEmpty)
        #expect(owner.replica.isIdle)
    }

    @Test func `a read waits at most two seconds for a leader to be known`() {
        var owner = ReplicaHarness()
        owner.turn(owner.read(1, timeout: .seconds(20)))
        #expect(owner.wait(.milliseconds(1_999)).rejectedReads.isEmpty)
        #expect(owner.wait(.milliseconds(2)).rejectedReads == [1: .noLeader])
        owner.turn(owner.read(2, timeout: .seconds(20)))
        let term = owner.replica.raft.term.next
        let effects = owner.turn(owner.append([nil], from: NodeID(2), term: term)) + owner.sync()
        #expect(effects.readIndexRequests.count == 1)
        // With its request in flight, the read may wait until the client's deadline.
        var refused: [UInt64: ReadRejection] = [:]
        for _ in 0..<40 {
            owner.turn(owner.message(.heartbeat(Heartbeat(commit: LogIndex(1), round: 0)), from: NodeID(2)))
            refused.merge(owner.wait(.milliseconds(100)).rejectedReads) { a, _ in a }
        }
        #expect(refused.isEmpty)
    }

    @Test func `the replica does not busy-loop while reads and writes wait for a leader`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.read(1), owner.put(2))
        var turns = 0
        let end = owner.now + .seconds(3)
        while owner.now < end {
            owner.now = max(owner.now, owner.replica.deadline)
            owner.turn(.timeout)
            turns += 1
            guard turns < 100 else { break }
        }
        #expect(turns < 100, "woken \(turns) times in three seconds")
    }

    @Test func `reads beyond the pending limit are rejected as overloaded`() throws {
        var limits = Replica.Limits()
        limits.pendingReads = 2
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let effects = owner.turn(owner.read(1), owner.read(2), owner.read(3))
        #expect(effects.rejectedReads == [3: .overloaded])
        let request = try #require(effects.readIndexRequests.first)
        #expect(owner.turn(response(owner, request, 1)).readable == [1, 2])
        #expect(owner.turn(owner.read(4)).rejectedReads.isEmpty)
    }
}
