import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct BatchingTests {
    /// A leader whose write 1 is on its way to the followers.
    private var owner = ReplicaHarness()

    init() {
        owner.lead()
        #expect(owner.turn(owner.put(1)).appended == [owner.command(1)])
    }

    private func commitUpdates(in effects: [ReplicaEffect]) -> [UInt64] {
        effects.messages.compactMap {
            if case .heartbeat(let heartbeat) = $0.body { heartbeat.commit.rawValue } else { nil }
        }
    }

    private func forward(_ token: UInt64) -> ReplicaEvent {
        let forward = Forward(term: owner.replica.raft.term, commands: [owner.command(token)])
        return .received(.forward(forward), from: NodeID(2))
    }

    @Test mutating func `a lone write and its commit index update do not wait`() {
        #expect(commitUpdates(in: owner.commit()) == [2])
        #expect(owner.turn(owner.put(2)).appended.count == 1)
    }

    @Test mutating func `writes wait until the previous batch commits`() {
        #expect(owner.turn(owner.put(2)).appended.isEmpty)
        #expect(owner.turn(forward(3)).appended.isEmpty)
        let effects = owner.commit()
        #expect(effects.answered == [1] && effects.appended == [owner.command(2), owner.command(3)])
    }

    @Test mutating func `the next batch leaves before a large one is applied`() {
        owner.turn((2...5).map { owner.put($0) })
        owner.commit()
        owner.turn(owner.put(6))
        let effects = owner.commit()
        #expect(effects.appended == [owner.command(6)] && effects.answered.isEmpty)
        #expect(owner.replica.hasDeferredApply && owner.replica.deadline <= owner.now)
        // Another append does not defer them again.
        owner.now = owner.now + .milliseconds(5)
        let next = owner.turn(owner.put(7))
        #expect(next.appended == [owner.command(7)] && next.answered == [2, 3, 4, 5])
    }

    @Test mutating func `applied entries stay cached only while a follower lacks them`() {
        let large = owner.command(2, "key", [UInt8](repeating: 1, count: 200_000))
        owner.commit()
        owner.turn(
            .received(.forward(Forward(term: owner.replica.raft.term, commands: [large])), from: NodeID(2)))
        owner.commit()
        #expect(owner.replica.keyspace.appliedIndex == LogIndex(3) && owner.replica.cache.bytes > 200_000)
        owner.turn(owner.acknowledgement(of: LogIndex(3), from: NodeID(3)))
        #expect(owner.replica.cache.bytes == 0)
    }

    @Test mutating func `writes wait no longer than the delay`() {
        owner.turn(owner.put(2))
        #expect(owner.wait(.microseconds(4_999)).appended.isEmpty)
        #expect(owner.wait(.microseconds(1)).appended == [owner.command(2)])
    }

    @Test mutating func `a busy leader briefly delays a commit index update, but not the response`() {
        owner.commit()
        owner.turn(owner.put(2))
        let effects = owner.commit()
        #expect(effects.answered == [2] && commitUpdates(in: effects) == [])
        #expect(commitUpdates(in: owner.wait(.microseconds(500))) == [3])
    }

    @Test mutating func `a follower with clients gets the commit index at once`() {
        owner.commit()
        owner.turn(forward(2))
        #expect(commitUpdates(in: owner.commit()) == [3])
    }

    @Test mutating func `a deposed leader passes on the writes that it held back`() {
        owner.turn(owner.put(2), forward(3))
        let heartbeat = Message.Body.heartbeat(Heartbeat(commit: .zero, round: 0))
        var effects = owner.turn(owner.message(heartbeat, from: NodeID(3), term: Term(2)))
        effects += owner.sync()
        #expect(effects.appended.isEmpty && effects.forwarded == [2])
        #expect(effects.forwardRejections.flatMap(\.requests) == [ReplicaHarness.request(3)])
    }
}
