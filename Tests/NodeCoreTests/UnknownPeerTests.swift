import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Tests a node whose member list is outdated.
@Suite struct UnknownPeerTests {
    static let founders = Configuration(voters: (1...3).map { NodeID($0) })
    private var node = Self.node(Keyspace())

    /// Node 1 of three, with this state.
    static func node(_ keyspace: Keyspace, _ members: Configuration = founders) -> RaftNode {
        let position = LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm)
        let base = SnapshotReference(position: position, configuration: members)
        let state = HardState(term: position.term, commit: position.index)
        let restored = Raft.Restored(hardState: state, snapshot: base, log: LogTerms(after: position))
        let raft = Raft(options: Raft.Options(id: NodeID(1)), restored: restored, seed: 1, now: .zero)
        return RaftNode(
            cluster: ClusterID(7), peers: [NodeID(2), NodeID(3)],
            replica: Replica(
                raft: raft, keyspace: keyspace, configuration: members, tail: [], checkpoint: base, now: .zero
            ), incarnation: 1)
    }

    /// Returns the state after these membership changes.
    private func state(_ specs: [MemberSpec]) -> Keyspace {
        var keyspace = Keyspace()
        let founders = Self.founders.voters.map {
            ClusterMember(id: $0, name: "n\($0)", url: "http://h\($0):1")
        }
        let actions = [
            AnyAction(BootstrapMembers { $0.members = founders }),
            AnyAction(ChangeMembers { $0.specs = specs }),
        ]
        for action in actions {
            let index = keyspace.appliedIndex.next
            let command = Command(
                requestID: RequestID(high: 1, low: index.rawValue), time: WallTime(milliseconds: 1),
                operation: .coordinate(.act(action)))
            _ = keyspace.apply(encoded: command.encode(), index: index, term: Term(1))
        }
        return keyspace
    }

    private func heartbeat(from peer: NodeID) -> NodeEvent {
        let body = Message.Body.heartbeat(Heartbeat(commit: .zero, round: 1))
        let message = Message(from: peer, to: NodeID(1), term: Term(5), body: body)
        let envelope = Envelope(
            cluster: ClusterID(7), from: peer, to: NodeID(1), incarnation: 5, batch: 1,
            messages: [.consensus(message)])
        return .peerRequest(PeerRequestID(1), envelope)
    }

    private mutating func meets(_ peer: UInt64) -> Bool { node.acceptPeer(NodeID(peer)) }

    @Test mutating func `a node that was offline follows a leader that joined in the meantime`() {
        node.step(heartbeat(from: NodeID(4)), at: .zero, wall: WallTime(milliseconds: 1))
        #expect(node.replica.raft.leader == nil)
        #expect(meets(4))
        node.step(heartbeat(from: NodeID(4)), at: .zero, wall: WallTime(milliseconds: 1))
        #expect(
            node.replica.raft.leader == NodeID(4)
                && node.links.map(\.id) == [NodeID(2), NodeID(3), NodeID(4)])
    }

    @Test mutating func `a removed member is rejected as a peer once it has left the configuration`() {
        let gone = MemberSpec { ($0.name, $0.role) = ("n3", .leaver) }
        node = Self.node(state([gone]))
        #expect(meets(3), "it still decides with the others")
        node = Self.node(state([gone]), Configuration(voters: [NodeID(1), NodeID(2)]))
        #expect([meets(3), meets(4), meets(1)] == [false, true, false])
    }
}
