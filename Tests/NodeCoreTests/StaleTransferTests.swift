import Consensus
import Primitives
import Store
import Testing

@testable import Replication

@Suite struct StaleTransferTests {
    @Test(arguments: [(UInt64(0), Role.candidate), (8, .candidate), (9, .follower), (80, .follower)])
    func `a leadership transfer is honored unless many later batches arrived before it`(
        lateness: UInt64, role: Role
    ) {
        var node = UnknownPeerTests.node(Keyspace())
        func receive(_ body: Message.Body, in batch: UInt64) {
            let message = Message(from: NodeID(2), to: NodeID(1), term: Term(5), body: body)
            let envelope = Envelope(
                cluster: ClusterID(7), from: NodeID(2), to: NodeID(1), incarnation: 5, batch: batch,
                messages: [.consensus(message)])
            node.step(
                .peerRequest(PeerRequestID(batch), envelope), at: .zero,
                wall: WallTime(milliseconds: 1))
        }
        for batch in 1...2 + lateness where batch != 2 {
            receive(.heartbeat(Heartbeat(commit: .zero, round: 1)), in: batch)
        }
        #expect(node.replica.raft.leader == NodeID(2))
        receive(.timeoutNow, in: 2)
        #expect(node.replica.raft.role == role)
    }
}
