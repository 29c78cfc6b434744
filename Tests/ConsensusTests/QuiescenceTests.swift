import Consensus
import Primitives
import Testing

@Suite struct QuiescenceTests {
    private func quiescentFollower() -> Solo {
        var solo = Solo(term: 1, log: [1])
        _ = solo.receive(2, 1, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        solo.raft.quiesce(at: solo.now)
        return solo
    }

    @Test func `a follower that nothing wakes still starts an election within 28 s`() {
        var solo = quiescentFollower()
        #expect((.seconds(14) ... .seconds(28)).contains(solo.raft.deadline - solo.now))
        solo.now = solo.raft.deadline
        solo.turn(.timeout)
        #expect(solo.raft.role == .preCandidate && !solo.raft.isQuiescent)
    }

    @Test func `a woken follower has the usual timeout, and waits for its leader before it trusts its state`()
    {
        var solo = quiescentFollower()
        solo.now = solo.now + .seconds(4)
        solo.raft.wake(at: solo.now)
        #expect(solo.raft.deadline > solo.now && solo.raft.deadline <= solo.now + .seconds(1))
        #expect(solo.raft.isUnconfirmed(at: solo.now))
        _ = solo.receive(2, 1, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        #expect(!solo.raft.isUnconfirmed(at: solo.now))
    }
}
