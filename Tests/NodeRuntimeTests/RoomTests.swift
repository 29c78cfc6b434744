import Primitives
import Testing

@testable import NodeRuntime

@Suite struct RoomTests {
    private let own = NodeID(1)
    private func watch() -> RoomWatch { RoomWatch(budget: MemoryBudget(limit: 1 << 30)) }
    private func shortage(_ kind: Shortage.Kind, _ node: String) -> Shortage {
        Shortage(kind: kind, node: node, present: 90, bound: 100)
    }
    private func query(_ shortage: Shortage) -> [UInt8] { Array(shortage.query.utf8) }

    @Test func `a shortage is told and read, and nothing else is`() {
        let short = shortage(.memory, "n2")
        #expect(Shortage(query: query(short)) == short)
        for text in ["", "short=", "short=time,n2,1,2", "short=memory,n2,1", "pretty"] {
            #expect(Shortage(query: Array(text.utf8)) == nil)
        }
    }

    @Test func `warnings come before refusals, and both before the end`() {
        for limit in [64 << 20, 384 << 20, 1 << 30, 64 << 30] {
            let budget = MemoryBudget(limit: limit)
            #expect(budget.full < limit - 15 << 20 && budget.full > limit / 2)
            #expect(budget.warning < budget.full)
            #expect(budget.room(using: budget.full) == 0 && budget.room(using: 0) > 0)
        }
        #expect(MemoryBudget(limit: 384 << 20).share(of: 64 << 20) == 24 << 20)
    }

    @Test func `the memory of any node counts, and the disks of a majority`() {
        var room = watch()
        func obstacle(_ leader: UInt64) -> Shortage? {
            room.findObstacle(leader: NodeID(leader), own: own, members: 3)
        }
        room.hear(query(shortage(.disk, "n2")), from: NodeID(2), at: .zero)
        #expect(obstacle(1) == nil)
        #expect(obstacle(2)?.kind == .disk, "what the leader says is decided")
        room.ownDisk = shortage(.disk, "n1")
        #expect(obstacle(1)?.kind == .disk)
        room.hear(query(shortage(.memory, "n3")), from: NodeID(3), at: .zero)
        #expect(obstacle(1) == shortage(.memory, "n3"))
        // The peer's next request clears its report.
        room.hear([], from: NodeID(3), at: .zero)
        room.forget(at: .zero + .seconds(3))
        #expect(obstacle(1) == nil)
    }
}
