import Consensus
import Primitives
import Testing

@testable import Replication

struct SlowDiskElectionTests {
    @Test(arguments: [1, 2])
    func `a candidate waits for slow votes only after repeated slow syncs`(slowSyncs: Int) {
        var owner = ReplicaHarness()
        for _ in 0..<slowSyncs { owner.replica.recordSync(taking: .seconds(1)) }
        owner.now = owner.replica.raft.deadline
        owner.turn(.timeout)
        owner.turn(
            owner.message(
                .voteResponse(VoteResponse(granted: true, isPreVote: true)), from: NodeID(2), term: Term(1)))
        _ = owner.wait(.seconds(2))
        owner.sync()
        owner.turn(
            owner.message(.voteResponse(VoteResponse(granted: true, isPreVote: false)), from: NodeID(2)))
        #expect((owner.replica.raft.role == .leader) == (slowSyncs == 2))
    }
}
