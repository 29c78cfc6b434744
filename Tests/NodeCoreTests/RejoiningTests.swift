import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Tests a node that has lost its disk and receives everything later than it requests it.
@Suite struct RejoiningTests {
    private static let leader = NodeID(2)
    private static let configuration = Configuration(voters: (1...3).map { NodeID($0) })
    private var now = Instant.zero
    private var node: RaftNode
    private var batch: UInt64 = 0
    /// The commands that the node has proposed.
    private var request: [[UInt8]] = []

    init() {
        let origin = SnapshotReference(position: .origin, configuration: Self.configuration)
        var restored = Raft.Restored(hardState: HardState(), snapshot: origin, log: LogTerms())
        restored.abstains = true
        let raft = Raft(options: Raft.Options(id: NodeID(1)), restored: restored, seed: 1, now: .zero)
        node = RaftNode(
            cluster: ClusterID(7), peers: [Self.leader, NodeID(3)],
            replica: Replica(
                raft: raft, keyspace: Keyspace(), configuration: Self.configuration, tail: [],
                checkpoint: origin, now: .zero),
            incarnation: 1)
        node.rejoin()
    }

    /// Handles an event. The disk completes immediately, and all messages arrive.
    private mutating func step(_ event: NodeEvent) {
        var events = [event]
        while !events.isEmpty {
            let wall = WallTime(milliseconds: 1 + now.nanoseconds / 1_000_000)
            for event in events { node.step(event, at: now, wall: wall) }
            events = []
            var effects: [NodeEffect] = []
            node.endTurn(at: now, wall: wall, into: &effects)
            for effect in effects {
                switch effect {
                case .log(.persist(let persist)):
                    events.append(.log(.persisted(sequence: persist.sequence, thenSend: persist.thenSend)))
                case .post(let envelope):
                    take(envelope)
                    events.append(.peerResponded(envelope.to, batch: envelope.batch, nil))
                case .respond(_, let envelope): take(envelope)
                default: break
                }
            }
        }
    }

    private mutating func take(_ envelope: Envelope) {
        for case .forward(let forward) in envelope.messages { request += forward.commands }
    }

    /// Delivers a message from the leader.
    private mutating func receive(_ body: Message.Body) {
        batch += 1
        let message = Message(from: Self.leader, to: NodeID(1), term: Term(1), body: body)
        let envelope = Envelope(
            cluster: ClusterID(7), from: Self.leader, to: NodeID(1), incarnation: 5, batch: batch,
            messages: [.consensus(message)])
        step(.peerRequest(PeerRequestID(batch), envelope))
    }

    /// Advances time while the leader sends heartbeats.
    private mutating func wait(seconds: Int) {
        for _ in 0..<seconds * 10 {
            now = now + .milliseconds(100)
            receive(.heartbeat(Heartbeat(commit: .zero, round: 0)))
        }
    }

    @Test mutating func `a rejoining node has caught up once its own command commits, however late`() throws {
        wait(seconds: 9)
        #expect((4...6).contains(request.count), "asked \(request.count) times")
        let command = try #require(request.first)
        let entry = Entry(index: LogIndex(1), term: Term(1), kind: .command, payload: command)
        receive(.append(Append(previous: .origin, entries: [entry], commit: .zero)))
        #expect(!node.hasCaughtUp, "it is not committed")
        receive(.heartbeat(Heartbeat(commit: .zero, round: 0, leaderCommit: LogIndex(1))))
        #expect(node.hasCaughtUp)
    }

    @Test(arguments: [true, false])
    mutating func `a snapshot catches up a rejoining node only if it includes the node's command`(
        _ holdsIt: Bool
    ) throws {
        wait(seconds: 1)
        let command = try #require(request.first)
        var keyspace = Keyspace()
        if holdsIt {
            _ = keyspace.apply(encoded: command, index: LogIndex(1), term: Term(1))
        } else {
            keyspace.skip(index: LogIndex(1), term: Term(1))
        }
        let reference = SnapshotReference(
            position: LogPosition(index: LogIndex(1), term: Term(1)), configuration: Self.configuration)
        receive(.installSnapshot(reference))
        step(.checkpoint(.snapshotLoaded(keyspace, reference)))
        #expect(node.hasCaughtUp == holdsIt)
        wait(seconds: 1)
        #expect(request.count == (holdsIt ? 1 : 2), "else it asks at once for another one")
    }
}
