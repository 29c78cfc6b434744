import Consensus
import Primitives
import Testing

extension Solo {
    /// Proposes one entry, and returns the number of entries that go to the disk.
    fileprivate mutating func propose() -> Int {
        turn(.propose([Proposal(kind: .command, payload: [1])]))
        return written
    }

    fileprivate var written: Int {
        var count = 0
        for case .persist(let persist) in effects { count += persist.entries.count }
        return count
    }

    /// Both followers acknowledge the entries up to `index`.
    fileprivate mutating func acknowledge(_ index: UInt64) {
        let response = AppendResponse(previous: .origin, outcome: .matched(LogIndex(index)))
        turn(
            .received(message(2, 1, .appendResponse(response))),
            .received(message(3, 1, .appendResponse(response))))
    }

    fileprivate var recipients: [UInt64] {
        var nodes: [UInt64] = []
        for case .send(let message) in effects { nodes.append(message.to.rawValue) }
        return nodes
    }
}

@Suite struct BatchingTests {
    /// A leader whose entry 2 is on its way to the followers.
    private func leader() -> Solo {
        var solo = Solo { $0.batchDelay = .milliseconds(2) }
        solo.lead()
        solo.acknowledge(1)
        solo.now = solo.now + .milliseconds(10)
        #expect(solo.propose() == 1)
        return solo
    }

    @Test func `a lone write and its commit index update do not wait`() {
        var solo = leader()
        solo.acknowledge(2)
        #expect(solo.recipients == [2, 3])
        #expect(solo.propose() == 1)
    }

    @Test func `entries wait until the previous batch commits`() {
        var solo = leader()
        #expect([solo.propose(), solo.propose()] == [0, 0])
        solo.acknowledge(2)
        #expect(solo.written == 2)
    }

    @Test func `entries wait no longer than the delay`() {
        var solo = leader()
        #expect(solo.propose() == 0)
        #expect(solo.raft.deadline == solo.now + .milliseconds(2))
        solo.now = solo.raft.deadline
        solo.turn(.timeout)
        #expect(solo.written == 1 && solo.raft.deadline > solo.now)
    }

    @Test func `a busy leader delays commit index updates only for followers without clients`() {
        var solo = leader()
        solo.acknowledge(2)
        #expect(solo.propose() == 1)
        solo.raft.recordClients(of: NodeID(3), at: solo.now)
        solo.acknowledge(3)
        #expect(solo.recipients == [3])
        #expect(solo.raft.deadline == solo.now + .microseconds(500))
        solo.now = solo.raft.deadline
        solo.turn(.timeout)
        #expect(solo.recipients == [2] && solo.raft.deadline > solo.now)
    }

    @Test func `a deposed leader writes the entries that it held back`() {
        var solo = leader()
        #expect(solo.propose() == 0)
        _ = solo.receive(2, 2, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        #expect(solo.written == 1)
    }
}
