import Primitives
import Store
import Testing

@testable import Replication

@Suite struct RecoveryPlannerTests {
    private let group = GroupID(7)

    /// The nodes after `voters` are joining, and the first `leaving` ones are being replaced.
    private func namespace(voters: Int, joining: Int = 0, leaving: Int = 0) -> Namespace {
        var entry = Namespace()
        entry.name = "orders"
        entry.group = group
        entry.isReady = true
        entry.replicas = (1...(voters + joining)).map { number in
            ReplicaAssignment {
                $0.id = NodeID(UInt64(number))
                $0.node = $0.id
                $0.nodeName = "n\(number)"
                $0.isVoter = number <= voters
                $0.isLeaving = number <= leaving
            }
        }
        return entry
    }

    private func plan(
        _ entry: Namespace, after previous: RestoreJob? = nil,
        _ replicas: [UInt64: (ReplicaState, term: UInt64, index: UInt64)]
    ) -> RestoreJob {
        var nodes: [NodeID: NodeObservation] = [:]
        for (node, (state, term, index)) in replicas {
            var report = ReplicaReport()
            report.replicas = [
                ReplicaHealth {
                    $0.group = group
                    $0.state = state
                }
            ]
            report.positions = [
                ReplicaPosition {
                    $0.group = group
                    $0.lastTerm = Term(term)
                    $0.lastIndex = LogIndex(index)
                }
            ]
            nodes[NodeID(node)] = (try? ReplicaReport(decoding: report.encode())).map { .report($0) }
        }
        return RecoveryPlanner(nodes: nodes).job(recovering: [entry], after: previous)
    }

    @Test func `a group that can still elect a leader is left alone`() {
        let job = plan(namespace(voters: 3), [1: (.lagging, 1, 5), 2: (.lagging, 1, 4)])
        #expect(job.shards.isEmpty && job.warnings.isEmpty)
    }

    @Test func `a later term beats a longer log`() {
        let job = plan(namespace(voters: 5), [2: (.lagging, 1, 90), 4: (.lagging, 2, 50)])
        #expect(job.shards.map(\.survivor?.replica.nodeName) == ["n4"])
        #expect(job.shards.first?.lostNodes == ["n1", "n3", "n5"])
    }

    @Test func `the next survivor is taken if the best one dies before it has been copied`() {
        var first = plan(namespace(voters: 5), [1: (.lagging, 2, 50), 2: (.lagging, 2, 40)])
        var seeded = namespace(voters: 1, joining: 1)
        seeded.group = GroupID(8)
        seeded.isRestoring = true
        first.shards[0].entry = seeded
        let second = plan(seeded, after: first, [2: (.unavailable, 0, 0)])
        #expect(second.shards.map(\.survivor?.replica.nodeName) == ["n2"])
        #expect(second.shards.map(\.lostNodes) == [["n1"]])
        #expect(second.keepsFiles(of: group))
        // A job that failed while it was loading can be repeated too.
        #expect(plan(seeded, after: second, [2: (.unavailable, 0, 0)]).shards == second.shards)

        // Once the new group has served, the old files are out of date.
        seeded.isRestoring = false
        #expect(plan(seeded, after: first, [2: (.unavailable, 0, 0)]).shards.isEmpty)
    }

    @Test func `running nodes that have lost their disks are no quorum`() {
        let job = plan(
            namespace(voters: 3), [1: (.rebuilding, 0, 0), 2: (.rebuilding, 0, 0), 3: (.lagging, 1, 9)])
        #expect(job.shards.map(\.survivor?.replica.nodeName) == ["n3"])
    }

    @Test func `an empty or diverged replica is never a survivor`() {
        let job = plan(namespace(voters: 3), [1: (.rebuilding, 0, 0), 2: (.unavailable, 3, 99)])
        #expect(job.shards.isEmpty)
        #expect(job.warnings.count == 1)
    }

    @Test func `a move is recovered only if it has no leader`() {
        let moving = namespace(voters: 1, joining: 1, leaving: 1)
        #expect(plan(moving, [1: (.voting, 1, 9)]).shards.isEmpty)
        #expect(plan(moving, [1: (.lagging, 1, 9)]).shards.count == 1)
        #expect(plan(moving, [2: (.lagging, 1, 9)]).shards.map(\.survivor?.replica.nodeName) == ["n2"])
    }
}
