import Consensus
import DiskSimulator
import Primitives
import Replication
import Testing

@testable import Simulator

/// Deliberately violates each membership invariant.
struct InvariantMemberTests {
    private func change(_ index: UInt64, _ voters: [UInt64], outgoing: [UInt64] = []) -> Entry {
        let next = Configuration(voters: voters.map { NodeID($0) }, outgoing: outgoing.map { NodeID($0) })
        return Entry(index: LogIndex(index), term: Term(1), kind: .configuration, payload: next.encode())
    }

    @Test func `I31: detects a restart with a configuration that differs from the log's`() throws {
        let scene = try Scene(LatestConfiguration())
        try scene.elect(0, term: 1)
        scene.source.members = Configuration(voters: [NodeID(1), NodeID(2)])
        let next = change(2, [1, 2])
        for index in 0..<3 {
            let missing = index == 0 ? [next] : [entry(1, 1), next]
            try scene.turn(index, entries: missing) { $0.configurationIndex = LogIndex(2) }
        }
        try scene.commit([next], by: 0)
        let (node, log) = (scene.node(1), scene.node(1).memory)
        try scene.observations.recordStart(node, node.now, log: log)
        scene.source.members = Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)])
        expectViolation("I31") { try scene.observations.recordStart(node, node.now, log: log) }
    }

    @Test func `I32: detects a removed member that campaigns or is added back`() throws {
        let scene = try Scene(RemovalIsPermanent())
        try scene.elect(0, term: 1)
        scene.node(1).isRemoved = true
        try scene.turn(1)
        expectViolation("I32") { try scene.turn(1) { $0.role = .preCandidate } }
        scene.node(1).isRemoved = false
        try scene.commit([entry(1, 1), change(2, [1, 2])], by: 0)
        expectViolation("I32") { try scene.commit([change(3, [1, 2, 3])], by: 0) }
    }

    @Test func `I32: detects a leader that keeps sending heartbeats to a removed member`() throws {
        let scene = try Scene(RemovalIsPermanent())
        try scene.elect(0, term: 1)
        let beat = message(0, 2, 1, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        try scene.tell(.sent(0, beat))
        scene.source.members = Configuration(voters: [NodeID(1), NodeID(2)])
        try scene.commit([entry(1, 1), change(2, [1, 2])], by: 0)
        try scene.turn(0) { $0.applied = LogIndex(2) }
        expectViolation("I32") { try scene.tell(.sent(0, beat)) }
    }

    @Test func `I60: detects the promotion of a member that has not caught up`() throws {
        let scene = try Scene(PromotionAfterCatchUp())
        var settings = RestoreSettings(
            dataDirectory: "/data", nodeName: "n1", cluster: ClusterID(1), voters: [],
            options: Raft.Options(id: NodeID(1)))
        settings.replicaLimits.joiningLag = 1
        scene.source.machines[0] = (SimulatedDisk(seed: 1), settings)
        try scene.elect(0, term: 1)
        try scene.commit([entry(1, 1), entry(2, 1)], by: 0)
        try scene.turn(0, entries: [change(3, [1, 2], outgoing: [1, 2, 3])])
        expectViolation("I60") { try scene.turn(0, entries: [change(4, [1, 2, 4], outgoing: [1, 2])]) }
    }
}
