import API
import Primitives
import Replication
import Store
import Testing

@testable import NodeRuntime

@Suite struct ShardStatusTests {
    private static let id: ShardID = GroupID(5)

    /// Returns the shard's entry in the group with the number of its only node.
    private func entry(on node: UInt64) -> Namespace {
        Namespace {
            ($0.name, $0.group, $0.replicaCount, $0.isReady) = ("carts.3", GroupID(node), 1, true)
            $0.residence.shard = Self.id
            $0.replicas = [
                ReplicaAssignment {
                    ($0.id, $0.node, $0.nodeName, $0.isVoter) = (NodeID(1), NodeID(node), "n\(node)", true)
                }
            ]
        }
    }

    private func report(of node: UInt64, shardBytes: Int?) -> NodeObservation {
        var report = ReplicaReport()
        report.replicas = [ReplicaHealth { ($0.group, $0.state) = (GroupID(node), .voting) }]
        report.activities = [
            ReplicaActivity { ($0.group, $0.leader, $0.bytes) = (GroupID(node), NodeID(1), 999) }
        ]
        if let shardBytes {
            report.activities.append(ReplicaActivity { ($0.group, $0.bytes) = (Self.id, shardBytes) })
        }
        return .report(report)
    }

    private func status(source: NodeObservation, destination: NodeObservation) -> ShardStatus {
        ShardStatus(
            of: entry(on: 17), arriving: entry(on: 18), [NodeID(17): source, NodeID(18): destination])
    }

    @Test func `a carried shard has its own size, and the leader of its group`() {
        let status = status(source: report(of: 17, shardBytes: 40), destination: .down)
        #expect(status.availability == .available && status.bytes == 40 && status.leader == "n17")
    }

    @Test func `a sealed shard depends on its destination`() {
        let sealed = report(of: 17, shardBytes: nil)
        #expect(status(source: sealed, destination: .down).availability == .unavailable)
        let arrived = status(source: sealed, destination: report(of: 18, shardBytes: 50))
        #expect(arrived.availability == .available && arrived.bytes == 50 && arrived.leader == "n18")
    }
}
