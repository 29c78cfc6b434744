import Primitives
import Testing

@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct ResourceMonitorTests {
    private let own = NodeID(1)
    private func watch() -> ResourceMonitor { ResourceMonitor(budget: MemoryBudget(limit: 1 << 30)) }
    private func pressure(_ kind: ResourcePressure.Kind, _ node: String) -> ResourcePressure {
        ResourcePressure(kind: kind, node: node, current: 90, threshold: 100)
    }
    private func query(_ pressure: ResourcePressure) -> [UInt8] { Array(pressure.query.utf8) }

    @Test func `a resource pressure report round-trips, and malformed ones are rejected`() {
        let short = pressure(.memory, "n2")
        #expect(ResourcePressure(query: query(short)) == short)
        for text in ["", "short=", "short=time,n2,1,2", "short=memory,n2,1", "pretty"] {
            #expect(ResourcePressure(query: Array(text.utf8)) == nil)
        }
    }

    @Test func `the warning threshold is below the rejection threshold, which is below the limit`() {
        for limit in [64 << 20, 384 << 20, 1 << 30, 64 << 30] {
            let budget = MemoryBudget(limit: limit)
            #expect(budget.full < limit - 15 << 20 && budget.full > limit / 2)
            #expect(budget.warning < budget.full)
            #expect(budget.writeAllowance(using: budget.full) == 0 && budget.writeAllowance(using: 0) > 0)
        }
        #expect(MemoryBudget(limit: 384 << 20).share(of: 64 << 20) == 24 << 20)
    }

    @Test func `writes are blocked by any node's memory or by the leader's or a majority's disks`() {
        var room = watch()
        func obstacle(_ leader: UInt64) -> ResourcePressure? {
            room.findClusterPressure(
                leader: NodeID(leader), localID: own, voters: [own, NodeID(2), NodeID(3)])
        }
        room.recordReport(query(pressure(.disk, "n2")), from: NodeID(2), at: .zero)
        #expect(obstacle(1) == nil)
        #expect(obstacle(2)?.kind == .disk, "what the leader says is decided")
        room.diskPressure = pressure(.disk, "n1")
        #expect(obstacle(1)?.kind == .disk)
        room.recordReport(query(pressure(.memory, "n3")), from: NodeID(3), at: .zero)
        #expect(obstacle(1) == pressure(.memory, "n3"))
        // The peer's next request clears its report.
        room.recordReport([], from: NodeID(3), at: .zero)
        room.expireReports(at: .zero + .seconds(3))
        #expect(obstacle(1) == nil)
    }

    @Test func `the disks of hosts without a vote do not block writes`() {
        var monitor: ResourceMonitor = watch()
        for host: UInt64 in 2...5 {
            monitor.recordReport(query(pressure(.disk, "host")), from: NodeID(host), at: .zero)
        }
        #expect(monitor.findClusterPressure(leader: own, localID: own, voters: [own]) == nil)
    }
}
