import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Nodes whose disks, network and hashing take no time.
private final class Cluster {
    var nodes: [RaftNode] = []
    var now = Instant.zero
    var down: Set<Int> = []
    /// The results that each node has seen.
    var results: [[DigestComparison]]
    /// Messages for which this returns true are lost.
    var drops: (DigestMessage, _ to: Int) -> Bool = { _, _ in false }
    var digestMessages = 0
    private var inboxes: [[NodeEvent]]
    private var counter: UInt64 = 0
    private let configuration: Configuration
    private let level: FormatLevel

    init(voters: Int, learners: Int = 0, level: FormatLevel = .newest) {
        let ids = (1...voters + learners).map { NodeID(UInt64($0)) }
        configuration = Configuration(
            voters: Array(ids.prefix(voters)), learners: Array(ids.suffix(learners)))
        self.level = level
        results = ids.map { _ in [] }
        inboxes = ids.map { _ in [] }
        nodes = ids.map(makeNode)
        run(seconds: 4)
    }

    func makeNode(_ id: NodeID) -> RaftNode {
        let origin = SnapshotReference(position: .origin, configuration: configuration)
        let restored = Raft.Restored(hardState: HardState(), snapshot: origin, log: LogTerms())
        counter += 1
        let replica = Replica(
            raft: Raft(options: Raft.Options(id: id), restored: restored, seed: counter, now: now),
            keyspace: Keyspace(level: level), configuration: configuration, tail: [], checkpoint: origin,
            now: now)
        return RaftNode(
            cluster: ClusterID(7), peers: configuration.members.filter { $0 != id }, replica: replica,
            incarnation: counter)
    }

    var leader: Int? { nodes.indices.first { !down.contains($0) && nodes[$0].replica.raft.role == .leader } }
    var followers: [Int] { nodes.indices.filter { $0 != leader } }
    var outOfService: [Int] { nodes.indices.filter { nodes[$0].outOfService != nil } }

    func run(seconds: Int, writing: Bool = false) {
        for _ in 0..<seconds * 50 {
            now = now + .milliseconds(20)
            for node in nodes.indices { inboxes[node].append(.timeout) }
            if writing, let leader { inboxes[leader].append(write()) }
            while let node = inboxes.firstIndex(where: { !$0.isEmpty }) { turn(node) }
        }
    }

    private func write() -> NodeEvent {
        counter += 1
        let put = Store.Operation.put(key: [1], value: [2], guard: nil, returnPrevious: false)
        return .write(
            Write(
                token: counter, requestID: RequestID(high: 1, low: counter), operation: put, deadline: .never)
        )
    }

    private func turn(_ node: Int) {
        let (events, wall) = (inboxes[node], WallTime(milliseconds: 1 + now.nanoseconds / 1_000_000))
        inboxes[node] = []
        guard !down.contains(node) else { return }
        var effects: [NodeEffect] = []
        for event in events { nodes[node].step(event, at: now, wall: wall) }
        nodes[node].endTurn(at: now, wall: wall, into: &effects)
        for effect in effects {
            switch effect {
            case .log(.persist(let persist)):
                inboxes[node].append(.log(.persisted(sequence: persist.sequence, thenSend: persist.thenSend)))
            case .post(let envelope):
                deliver(envelope)
                inboxes[node].append(.peerResponded(envelope.to, batch: envelope.batch, nil))
            case .respond(_, let envelope): if !envelope.messages.isEmpty { deliver(envelope) }
            case .consistency(.hash(let keyspace, let round)):
                var hasher = KeyspaceHasher(keyspace)
                inboxes[node].append(.hashed(round, hasher.finish()))
            case .consistency(.compared(let result)): results[node].append(result)
            default: break
            }
        }
    }

    private func deliver(_ envelope: Envelope) {
        var envelope = envelope
        let to = Int(envelope.to.rawValue) - 1
        envelope.messages.removeAll { message in
            guard case .digest(let message) = message else { return false }
            digestMessages += 1
            return drops(message, to)
        }
        counter += 1
        inboxes[to].append(.peerRequest(PeerRequestID(counter), envelope))
    }
}

@Suite struct ConsistencyTests {
    @Test func `healthy replicas agree under writes, and an idle log does not grow`() throws {
        let cluster = Cluster(voters: 3)
        cluster.run(seconds: 11, writing: true)
        let (index, count) = (cluster.nodes[0].replica.raft.lastIndex, cluster.results[0].count)
        #expect(count >= 3)
        cluster.run(seconds: 30)
        #expect((2...4).contains(cluster.results[0].count - count))
        #expect(cluster.nodes[0].replica.raft.lastIndex == index)
        #expect(
            cluster.results[0].allSatisfy {
                $0.reports.map(\.digest) == Array(repeating: $0.majority, count: 3)
            })
        #expect(cluster.results[0].allSatisfy { $0.majority != nil } && cluster.outOfService.isEmpty)
    }

    @Test func `a diverged leader steps down, and never campaigns`() throws {
        let cluster = Cluster(voters: 3)
        let old = try #require(cluster.leader)
        cluster.nodes[old].injectDivergence(1)
        cluster.run(seconds: 8, writing: true)
        #expect(cluster.outOfService == [old])
        let next = try #require(cluster.leader)
        #expect(
            next != old && cluster.nodes[next].replica.raft.outOfServicePeers == [cluster.nodes[old].localID])
        // It still votes, so the cluster survives the loss of another node.
        cluster.down = [next]
        cluster.run(seconds: 5)
        #expect(cluster.leader != nil && cluster.leader != old)
    }

    @Test(arguments: [(2, 0), (3, 0), (1, 1), (4, 0)])
    func `without a digest majority, no node is taken out of service`(voters: Int, learners: Int) {
        let cluster = Cluster(voters: voters, learners: learners)
        // Two against two, or all differ.
        for node in cluster.nodes.indices {
            cluster.nodes[node].injectDivergence(UInt8(voters == 4 ? node % 2 : node))
        }
        cluster.run(seconds: 16)
        #expect(cluster.outOfService.isEmpty && cluster.nodes.allSatisfy { $0.consistency.undecided != nil })
    }

    @Test func `a digest mismatch stays unresolved while one of its replicas is down`() throws {
        let cluster = Cluster(voters: 1, learners: 1)
        cluster.nodes[1].injectDivergence(1)
        cluster.run(seconds: 16)
        cluster.down = [1]
        cluster.run(seconds: 16)
        #expect(cluster.results[0].last?.reports[1].status == .unreachable)
        #expect(cluster.nodes[0].consistency.undecided != nil)
        cluster.nodes[0].injectDivergence(1)
        cluster.down = []
        cluster.run(seconds: 20)
        #expect(cluster.nodes[0].consistency.undecided == nil)
    }

    @Test func `an out-of-service replica does not count towards a digest majority`() {
        let cluster = Cluster(voters: 3)
        let (first, second) = (cluster.followers[0], cluster.followers[1])
        cluster.nodes[first].injectDivergence(1)
        cluster.run(seconds: 16)
        cluster.nodes[second].injectDivergence(1)
        cluster.run(seconds: 16)
        #expect(cluster.outOfService == [first] && cluster.nodes[second].consistency.undecided != nil)
    }

    @Test func `a diverged learner is taken out of service too`() {
        let cluster = Cluster(voters: 3, learners: 1)
        cluster.nodes[3].injectDivergence(1)
        cluster.run(seconds: 16)
        #expect(cluster.outOfService == [3])
    }

    @Test func `lost messages only delay the detection of divergence`() {
        let cluster = Cluster(voters: 3)
        let victim = cluster.followers[0]
        var lost = (poll: false, result: false)
        cluster.drops = { message, to in
            switch message {
            case .poll where to == victim && !lost.poll: lost.poll = true
            case .result where to == victim && !lost.result: lost.result = true
            default: return false
            }
            return true
        }
        cluster.nodes[victim].injectDivergence(1)
        cluster.run(seconds: 14, writing: true)
        #expect(lost.poll && lost.result && cluster.outOfService == [victim])
    }

    @Test func `a repaired node ignores a result about its previous process`() throws {
        let cluster = Cluster(voters: 3)
        let victim = cluster.followers[0]
        cluster.nodes[victim].injectDivergence(1)
        cluster.run(seconds: 16)
        let result = try #require(cluster.results[victim].last)
        var node = cluster.makeNode(cluster.nodes[victim].localID)
        #expect(result.minority == [node.localID])
        node.receive(.result(result), from: NodeID(1), cluster.now, WallTime(milliseconds: 1))
        #expect(node.outOfService == nil)
    }

    @Test(arguments: [1, 3]) func `a requested comparison immediately starts a new round`(voters: Int) throws
    {
        let cluster = Cluster(voters: voters)
        let node = cluster.followers.first ?? 0
        let after = cluster.nodes[node].requestComparison()
        cluster.run(seconds: 1)
        let later = cluster.results[node].filter { $0.round > after }
        #expect(later.count == 1 && later.first?.reports.compactMap(\.digest).count == voters)
    }

    @Test func `the comparison interval grows with the state size, up to a limit`() {
        var coordinator = DigestCoordinator(term: Term(1), minInterval: .seconds(5), at: .zero)
        for (bytes, busy, idle) in [(0, 5, 10), (100_000_000, 200, 200), (1 << 40, 900, 900)] {
            coordinator.stateBytes = bytes
            #expect(coordinator.interval(isIdle: false) == .seconds(busy))
            #expect(coordinator.interval(isIdle: true) == .seconds(idle))
        }
    }
}
