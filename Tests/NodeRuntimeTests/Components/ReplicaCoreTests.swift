import API
import Primitives
import Replication
import Store
import Testing

@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct ReplicaCoreTests {
    private let harness: ComponentHarness

    init() throws { harness = try ComponentHarness(members: 3) }

    @Test func `the leader's name and URL follow the member list`() {
        let leader = NodeID(4)
        harness.environment.memberList.update([ClusterMember(id: leader, name: "4", url: "http://n4:1")])
        harness.core.leaderID = leader
        harness.environment.memberList.update([ClusterMember(id: leader, name: "n4", url: "http://n4:2")])
        #expect(harness.core.leaderHint?.name == "n4")
        #expect(harness.core.leaderHint?.url == "http://n4:2")
        harness.environment.memberList.advertise("http://public:1", for: leader)
        #expect(harness.core.leaderHint?.url == "http://public:1")
    }

    @Test(arguments: [false, true])
    func `only a removed node does not wait for a read index`(isRemoved: Bool) {
        let (core, now) = (harness.core, harness.environment.now)
        if isRemoved { core.node.handleRemoval(reportedBy: NodeID(2), at: now, wall: core.wall) }
        core.requestReadIndex(token: 1, deadline: now + .seconds(5))
        harness.settle()
        core.step(.timeout)
        harness.settle()
        #expect(harness.effects.contains { if case .readRejected = $0 { true } else { false } } == isRemoved)
    }
}
