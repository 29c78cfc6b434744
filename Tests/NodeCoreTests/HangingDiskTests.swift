import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Three nodes whose links take a millisecond and whose disks are instant, except for one that hangs.
private struct Trio {
    private static let members = (1...3).map { NodeID($0) }
    private(set) var now = Instant.zero
    private var nodes: [RaftNode] = []
    /// The index of the node whose disk hangs.
    var hanging: Int?
    private var waiting: [(place: Int, event: NodeEvent)] = []

    init() {
        let configuration = Configuration(voters: Self.members)
        let origin = SnapshotReference(position: .origin, configuration: configuration)
        nodes = Self.members.map { localID in
            let raft = Raft(
                options: Raft.Options(id: localID),
                restored: Raft.Restored(
                    hardState: HardState(), snapshot: origin, log: LogTerms(), configurations: []),
                seed: localID.rawValue, now: .zero)
            return RaftNode(
                cluster: ClusterID(7), peers: Self.members.filter { $0 != localID },
                replica: Replica(
                    raft: raft, keyspace: Keyspace(), configuration: configuration, tail: [],
                    checkpoint: origin, now: .zero),
                incarnation: localID.rawValue)
        }
    }

    /// The index of the leader, if all nodes agree on it.
    var leader: Int? {
        let reported = Set(nodes.map(\.replica.raft.leader))
        return reported.count == 1 ? reported.first?.flatMap { Self.members.firstIndex(of: $0) } : nil
    }

    /// Advances time until a condition holds. Returns false on timeout.
    mutating func wait(_ span: Instant.TimeAmount, until condition: (Trio) -> Bool) -> Bool {
        let end = now + span
        while !condition(self) {
            guard now < end else { return false }
            now = now + .milliseconds(1)
            let events = waiting + nodes.indices.map { ($0, .timeout) }
            waiting = []
            for (index, event) in events { step(index, event) }
        }
        return true
    }

    /// A client of the leader writes.
    mutating func write() {
        guard let leader else { return }
        let id = RequestID(high: 1, low: UInt64(now.nanoseconds))
        step(leader, .write(Write(token: 1, requestID: id, operation: .compact(.zero), deadline: .never)))
    }

    private mutating func step(_ index: Int, _ event: NodeEvent) {
        let wall = WallTime(milliseconds: 1 + now.nanoseconds / 1_000_000)
        nodes[index].step(event, at: now, wall: wall)
        var effects: [NodeEffect] = []
        nodes[index].endTurn(at: now, wall: wall, into: &effects)
        for effect in effects { carryOut(effect, of: index) }
    }

    private mutating func carryOut(_ effect: NodeEffect, of index: Int) {
        switch effect {
        case .log(.persist(let persist)) where index != hanging:
            waiting.append((index, .log(.persisted(sequence: persist.sequence, thenSend: persist.thenSend))))
        case .post(let envelope):
            // The request ID encodes the sender and the batch.
            let request = PeerRequestID(UInt64(index) << 32 | envelope.batch)
            guard let to = Self.members.firstIndex(of: envelope.to) else { return }
            waiting.append((to, .peerRequest(request, envelope)))
        case .respond(let request, let envelope):
            let asker = Int(request.rawValue >> 32)
            let batch = request.rawValue & 0xffff_ffff
            waiting.append((asker, .peerResponded(Self.members[index], batch: batch, envelope)))
        default: break
        }
    }
}

@Suite struct HangingDiskTests {
    @Test func `a leader whose disk hangs transfers leadership right after detecting the stall`() throws {
        var trio = Trio()
        #expect(trio.wait(.seconds(5)) { $0.leader != nil })
        let leader = try #require(trio.leader)
        // Once the history ID is durable, the disk is not used without a write.
        #expect(!trio.wait(.milliseconds(100)) { $0.leader != leader })
        trio.hanging = leader
        #expect(!trio.wait(.seconds(5)) { $0.leader != leader })
        trio.write()
        #expect(!trio.wait(RaftNode.diskStallThreshold) { $0.leader != leader })
        #expect(trio.wait(.milliseconds(100)) { $0.leader != nil && $0.leader != leader })
    }

    @Test func `a node does not regain leadership while its disk hangs`() throws {
        var trio = Trio()
        #expect(trio.wait(.seconds(5)) { $0.leader != nil })
        let first = try #require(trio.leader)
        trio.hanging = first
        trio.write()
        #expect(trio.wait(.seconds(5)) { $0.leader != nil && $0.leader != first })
        for _ in 0..<10 {
            trio.write()
            #expect(!trio.wait(.seconds(1)) { $0.leader == first })
        }
    }
}
