import Primitives
import Store
import Testing

@testable import Replication

private let n1 = NodeID(1)
private let n2 = NodeID(2)
private let n3 = NodeID(3)
private let n4 = NodeID(4)
private let shard = GroupLayout(
    name: "orders", group: GroupID(7), voters: [n1, n2, n3], desired: [n1, n2, n3])

private func node(
    _ state: ReplicaState, index: Int = 0, group: GroupID = shard.group,
    _ configure: (inout ReplicaReport) -> Void = { _ in }
) -> NodeObservation {
    var report = ReplicaReport()
    report.isReady = true
    report.replicas = [
        ReplicaHealth {
            $0.group = group
            $0.state = state
            $0.appliedIndex = UInt64(index)
        }
    ]
    configure(&report)
    return .report(report)
}

private func numbered(_ nodes: [NodeObservation]) -> [NodeID: NodeObservation] {
    Dictionary(uniqueKeysWithValues: nodes.enumerated().map { (NodeID(UInt64($0.offset + 1)), $0.element) })
}

@Suite struct StartupReadinessTests {
    /// Returns the second in which n1 becomes ready; nil if it does not within five minutes.
    private func readyTime(
        _ layout: GroupLayout = shard, callers: Set<NodeID> = [n2, n3, n4],
        _ nodes: (Int) -> [NodeObservation]
    ) -> Int? {
        var readiness = StartupReadiness(localID: n1, at: .zero)
        return (0..<300).first { second in
            readiness.update(
                groups: [layout], nodes: numbered(nodes(second)), callers: callers,
                at: Instant.zero + .seconds(second))
            return readiness.isReady
        }
    }

    @Test(arguments: [ReplicaState.unavailable, .rebuilding, .lagging, .learner])
    func `a node waits for its replica as long as the group works`(state: ReplicaState) {
        #expect(readyTime { [node($0 < 200 ? state : .voting), node(.voting), node(.voting)] } == 200)
    }

    @Test func `a group without a quorum delays a start only briefly`() {
        #expect(readyTime { _ in [node(.lagging), .down, .down] } == 2)
        #expect(readyTime { _ in [node(.rebuilding), node(.rebuilding), node(.voting)] } == 10)
        #expect(readyTime { _ in [node(.lagging), node(.lagging), node(.lagging)] } == 30)
    }

    @Test func `a peer's short absence does not end the wait for a rebuild`() {
        #expect(
            readyTime { [node(.rebuilding), $0 % 10 == 0 ? node(.voting) : .down, node(.voting)] } == nil)
    }

    @Test func `failed replicas do not keep all nodes unready`() {
        let unready = node(.voting) { $0.isReady = false }
        #expect(readyTime { _ in [node(.unavailable), unready, unready] } == 30)
    }

    @Test func `a new replica does not wait for another one that is down`() {
        let growing = GroupLayout(name: "orders", group: shard.group, voters: [n2], desired: [n1, n2, n3])
        #expect(readyTime(growing) { [node(.learner, index: $0), node(.voting), .down] } == 10)
        #expect(readyTime(growing) { _ in [node(.unavailable), node(.voting), node(.learner)] } == 30)
    }

    @Test func `only running peers must reach the node`() {
        #expect(readyTime(callers: [n2]) { _ in [node(.voting), node(.voting), .down] } == 0)
        #expect(readyTime(callers: [n2]) { _ in [node(.voting), node(.voting), node(.voting)] } == 120)
        #expect(readyTime { [node(.voting), node(.voting), $0 < 40 ? .silent : node(.voting)] } == 40)
    }

    @Test func `a failing link to a working peer delays a start, whichever node reports it`() {
        func peer(_ rootState: ReplicaState, failing links: [NodeID]) -> NodeObservation {
            node(rootState, group: .first) { $0.failedLinks = links }
        }
        let local = node(.voting) { $0.failedLinks = [n2] }
        #expect(readyTime { [node(.voting), peer(.voting, failing: $0 < 7 ? [n1] : []), .down] } == 7)
        #expect(readyTime { [$0 < 9 ? local : node(.voting), peer(.voting, failing: []), .down] } == 9)
        #expect(readyTime { _ in [local, peer(.unavailable, failing: []), .down] } == 0)
    }

    @Test func `a report survives its encoding, with fields of a later release`() throws {
        let report = try #require(node(.learner, index: 9) { $0.failedLinks = [n3] }.report)
        #expect(try ReplicaReport(decoding: report.encode() + [1]) == report)
    }
}

@Suite struct CatalogueFreshnessTests {
    private var freshness = CatalogueFreshness(at: .zero)

    private mutating func update(at second: Int, index: Int = 5, _ voters: [NodeObservation]) -> Bool {
        freshness.update(
            root: GroupLayout(name: "default", group: .first, voters: shard.voters, desired: shard.voters),
            local: ReplicaHealth { $0.appliedIndex = UInt64(index) }, hasLeader: false, hosted: [shard.group],
            nodes: numbered(voters), at: Instant.zero + .seconds(second))
        return freshness.isUsable
    }

    @Test mutating func `the old copy is not used while the node catches up`() {
        let voters = [NodeObservation](repeating: node(.voting, group: .first), count: 3)
        let results = (0..<60).map { update(at: $0, index: $0, voters) }
        freshness.confirm()
        #expect(!results.contains(true) && freshness.isUsable)
    }

    @Test mutating func `the old copy is used while the root group has no quorum`() {
        let results = [0, 2, 3].map { update(at: $0, [node(.lagging, group: .first), .down, .down]) }
        #expect(results == [false, false, true] && freshness.obsoleteGroups.isEmpty)
    }

    @Test mutating func `a newer copy without a quorum still reveals a deletion`() {
        _ = update(at: 3, [node(.lagging, index: 6, group: .first) { $0.callerGroups = [shard.group] }])
        #expect(freshness.obsoleteGroups.isEmpty)
        _ = update(at: 4, [node(.lagging, index: 7, group: .first)])
        #expect(freshness.obsoleteGroups == [shard.group])
    }
}

@Suite struct StopCheckTests {
    private func blockers(_ layout: GroupLayout = shard, _ others: [NodeObservation]) -> [NodeID]? {
        StopCheck.risks(ofStopping: n1, groups: [layout], nodes: numbered([.down] + others)).first?
            .unavailable
    }

    @Test func `the other replicas must be current`() {
        for other in [.down, .silent, node(.rebuilding), node(.lagging), node(.voting, group: .first)] {
            #expect(blockers(shard, [node(.voting), other]) == [n3])
        }
    }

    @Test func `a replica on a full disk does not count`() {
        #expect(
            blockers(shard, [node(.voting), node(.voting) { $0.replicas[0].isShortOfSpace = true }]) == [n3])
    }

    @Test func `the other replicas must reach each other`() {
        #expect(blockers(shard, [node(.voting) { $0.failedLinks = [n3] }, node(.voting)])?.count == 1)
    }

    @Test func `an only replica is never safe to stop`() {
        #expect(
            blockers(GroupLayout(name: "cache", group: shard.group, voters: [n1], desired: [n1]), []) == [])
    }

    @Test func `a moving group needs the quorums of its old and new voters`() {
        let moving = GroupLayout(
            name: "orders", group: shard.group, voters: shard.voters, desired: [n1, n2, n4])
        #expect(blockers(moving, [node(.voting), node(.voting), .down]) == [n4])
        #expect(blockers(moving, [node(.voting), node(.voting), node(.learner)]) == nil)
    }
}
