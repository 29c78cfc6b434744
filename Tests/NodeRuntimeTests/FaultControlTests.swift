import API
import HTTP
import Messaging
import Primitives
import Testing

@testable import NodeServices
@testable import NodeSettings

@Suite struct FaultControlTests {
    private let memberList: MemberList

    init() throws {
        memberList = try MemberList(
            NodeConfiguration(
                name: "a", listen: ":1", dataDirectory: "data",
                members: [("a", "http://h:1"), ("b", "http://h:2"), ("c", "http://h:3")]))
    }

    @Test func `a fault change is tracked by batch IDs that do not collide with link batches`() {
        let control = FaultControl()
        let plan = HTTPAPI(
            settings: .init(nodeName: "a", advertisedURL: "http://h:1", clusterName: "c", version: "1"))
        guard
            case .fault(let healing) = plan.plan(
                for: .init(method: .delete, target: "/faults", fields: [(name: "Host", value: "h")], body: [])
            )
        else {
            Issue.record("no plan")
            return
        }
        var change = FaultControl.Change(
            handle: handle(1), plan: healing, action: .heal(id: nil),
            status: FaultStatus(items: [], total: FaultHits()))
        let (one, two) = (control.nextBatch(), control.nextBatch())
        #expect(one > FaultControl.firstBatch && two > one)
        change.pending = [one: NodeID(2), two: NodeID(3)]
        let number = control.add(change)
        #expect(control.change(of: one) == number && control.change(of: two) == number)
        #expect(control.change(of: two + 1) == nil)
    }

    @Test func `a fault ID is the node's name and a sequence number`() {
        let control = FaultControl()
        let ids = [control.nextID("a"), control.nextID("a")]
        #expect(ids == ["a-1", "a-2"])
        #expect(control.deadline == .never)
    }

    @Test func `the deadline is the earliest fault expiry or delayed delivery`() throws {
        let control = FaultControl()
        let fault = Fault(id: "z", kind: .pause(NodeID(1)), expires: .milliseconds(500))
        try control.table.set(fault, at: .zero)
        #expect(control.deadline == .milliseconds(500))
        let part = FaultControl.DelayedTransfer.part(id: 1, offset: 0, bytes: [1], isLast: true)
        #expect(control.delayed.enqueue(part, bytes: 1, until: .milliseconds(20)) == true)
        #expect(control.deadline == .milliseconds(20))
    }

    @Test func `faults have short descriptions for the log`() {
        let (a, b, c) = (NodeID(1), NodeID(2), NodeID(3))
        var block = LinkEffect()
        block.blocks = true
        #expect(memberList.describe(.link(from: a, to: nil, LinkEffect())) == "a to *")
        #expect(memberList.describe(.link(from: nil, to: b, block)) == "* to b, blocked")
        #expect(
            memberList.describe(.partition(.groups([[a], [b]], bridge: [c]))) == "partition a / b, bridge c")
        #expect(memberList.describe(.partition(.groups([[a], [b, c]], bridge: []))) == "partition a / b,c")
        #expect(memberList.describe(.partition(.oneWay(from: [a], to: [b, c]))) == "a to b,c, blocked")
        #expect(memberList.describe(.pause(c)) == "pause of c")
        guard
            case .groups(let groups, let bridge) = memberList.view(
                .partition(.groups([[a], [b]], bridge: [c])))
        else {
            Issue.record("no groups")
            return
        }
        #expect(groups == [["a"], ["b"]] && bridge == ["c"])
    }
}
