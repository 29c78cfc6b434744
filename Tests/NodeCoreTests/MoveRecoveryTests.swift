import Primitives
import Store
import Testing

@testable import Replication

/// A shard moves from the carrier 20 on the nodes 1 to 3 to the carrier 21 on the nodes 4 to 6.
@Suite struct MoveRecoveryTests {
    private func carrier(_ group: UInt64, firstNode: UInt64) -> Namespace {
        Namespace { entry in
            entry.group = GroupID(group)
            entry.name = Namespace.carrierName(entry.group, of: "carts")
            entry.isReady = true
            entry.replicas = (firstNode..<(firstNode + 3)).map { number in
                ReplicaAssignment {
                    $0.id = NodeID(number)
                    $0.node = $0.id
                    $0.nodeName = "n\(number)"
                    $0.isVoter = true
                }
            }
        }
    }

    /// Takes the shard's phase on each running node; nil if that has no complete state of it.
    private func plan(_ phases: [UInt64: ShardRecord.Phase?]) -> RestoreJob {
        let carriers = [carrier(20, firstNode: 1), carrier(21, firstNode: 4)]
        var entry = carriers[0]
        entry.name = "carts.0"
        entry.residence.shard = ShardID(10)
        entry.residence.lastEpoch = 1
        entry.residence.destination = GroupID(21)
        var nodes: [NodeID: NodeObservation] = [:]
        for (node, phase) in phases {
            let group = GroupID(node < 4 ? 20 : 21)
            var details = ReplicaDetails { $0.group = group }
            if let phase {
                var shard = ShardPosition { $0.isCommitted = true }
                shard.record.id = ShardID(10)
                shard.record.epoch = node < 4 ? 0 : 1
                shard.record.phase = phase
                details.shards = [shard]
            }
            var report = ReplicaReport()
            report.replicas = [ReplicaHealth { ($0.group, $0.state) = (group, .lagging) }]
            report.positions = [ReplicaPosition { ($0.group, $0.lastIndex) = (group, LogIndex(9)) }]
            report.details = [details]
            nodes[NodeID(node)] = (try? ReplicaReport(decoding: report.encode())).map { .report($0) }
        }
        return RecoveryPlanner(nodes: nodes, carriers: carriers).job(recovering: [entry], after: nil)
    }

    @Test func `a destination that has gone on beats the sealed copy`() {
        let job = plan([1: .sealed, 2: .sealed, 4: .active])
        #expect(job.shards.flatMap(\.survivors).map(\.replica.nodeName) == ["n4"])
        #expect(job.suspends(GroupID(21)) && !job.suspends(GroupID(20)) && job.warnings.isEmpty)
    }

    @Test func `a shard that is sealed for a lost destination continues from its running source`() {
        let job = plan([1: .sealed, 2: .active])
        #expect(job.shards.flatMap(\.survivors).map(\.replica.nodeName) == ["n1"])
        #expect(job.shards.map(\.lostNodes) == [["n4", "n5", "n6"]])
        #expect(!job.suspends(GroupID(20)) && job.warnings.count == 1)
    }

    @Test func `a lost source is recovered unless the shard has arrived`() {
        let job = plan([1: .sealed, 4: nil, 5: nil])
        #expect(job.shards.map(\.survivor?.group) == [GroupID(20)])
        #expect(job.suspends(GroupID(20)) && !job.suspends(GroupID(21)))
        #expect(plan([1: .sealed, 4: .active, 5: nil]).shards.isEmpty)
    }

    @Test func `a source that has not sealed the shard needs no recovery`() {
        let job = plan([1: .active, 2: .active])
        #expect(job.shards.isEmpty && job.warnings.isEmpty)
    }
}
