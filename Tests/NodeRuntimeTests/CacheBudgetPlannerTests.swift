import Primitives
import Store
import Testing

@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct CacheBudgetPlannerTests {
    private struct Leader {
        var planner = CacheBudgetPlanner(ownLimit: 512 << 20)
        var state = Keyspace()
        var now = Instant.zero

        mutating func apply(_ operation: Store.Operation) {
            let command = Command(requestID: .none, time: WallTime(milliseconds: 1), operation: operation)
            _ = state.apply(command, index: state.appliedIndex.next, term: Term(1))
        }

        /// Applies what the planner proposes, and returns its memory limit in MiB.
        mutating func look(peers: [NodeID] = [NodeID(2), NodeID(3)], isFull: Bool = false) -> Int? {
            now = now + CacheBudgetPlanner.interval
            guard let budget = planner.proposal(for: state, peers: peers, isMemoryFull: isFull, at: now)
            else { return nil }
            apply(.act(SetCacheBudget { $0.budget = budget }))
            return budget.memoryLimit >> 20
        }
    }

    @Test func `the smallest memory limit becomes the budget`() {
        var leader = Leader()
        leader.planner.record(limit: "\(128 << 20)", of: NodeID(2))
        leader.planner.record(limit: "-5", of: NodeID(3))
        #expect(leader.look() == 128)
        #expect(leader.look() == nil)
        #expect(leader.look(isFull: true) == 128 && leader.state.coordination.budget.isMemoryFull)
        #expect(leader.look(isFull: true) == nil)
        #expect(
            leader.look() == 128 && leader.state.coordination.budget == CacheBudget(memoryLimit: 128 << 20))
    }

    @Test func `a new leader raises the budget only when it has heard from every member`() {
        var leader = Leader()
        leader.apply(.act(SetCacheBudget { $0.budget = CacheBudget(memoryLimit: 128 << 20) }))
        leader.planner.record(limit: "\(256 << 20)", of: NodeID(2))
        #expect(leader.look() == nil)
        #expect(leader.look(peers: [NodeID(2)]) == 256)
        #expect(leader.look(peers: []) == 512)
    }

    @Test func `a shrunken state may grow again even if no memory was returned to the kernel`() {
        var watch = ResourceMonitor(budget: MemoryBudget(limit: 256 << 20))
        (watch.used, watch.peakState) = (watch.budget.full, 180 << 20)
        #expect(
            watch.localAllowance(state: 180 << 20) == 0 && watch.localAllowance(state: 90 << 20) > 1 << 20)
        watch.used = watch.budget.critical
        #expect(watch.localAllowance(state: 90 << 20) == 0)
    }

    @Test func `write bursts are limited by the smallest member's memory, not the local node's`() {
        let watch = ResourceMonitor(budget: MemoryBudget(limit: 8 << 30))
        #expect(
            (1 << 20..<28 << 20).contains(watch.clusterAllowance(state: 100 << 20, smallestLimit: 128 << 20)))
        #expect(watch.clusterAllowance(state: 100 << 20, smallestLimit: 0) == .max)
    }

    @Test func `the memory reserve is that of the member with the least headroom`() {
        var watch = ResourceMonitor(budget: MemoryBudget(limit: 1 << 30))
        #expect(watch.memoryReserve > 200 << 20)
        watch.recordReport(
            Array("short=memory,n2,\(100 << 20),\(128 << 20)".utf8), from: NodeID(2), at: .zero)
        #expect((1 << 20..<8 << 20).contains(watch.memoryReserve))
        watch.recordReport(
            Array("short=memory,n3,\(120 << 20),\(128 << 20)".utf8), from: NodeID(3), at: .zero)
        #expect(watch.memoryReserve == 0)
    }

    @Test func `a group's caches shrink with its share`() {
        var leader: Leader = Leader()
        #expect(leader.look() == 512)
        let budget: CacheBudget? = leader.planner.proposal(
            for: leader.state, peers: [], isMemoryFull: false, divisor: 16, at: leader.now + .seconds(1))
        #expect(budget?.idempotencyRecords == 4 << 20 && budget?.memoryLimit == 512 << 20)
    }

    @Test func `request outcomes are trimmed to the group's share`() throws {
        var leader: Leader = Leader()
        leader.state = keyspace(3_000)
        #expect(leader.look() == 512)
        let trim: TrimRequestOutcomes? = leader.planner.outcomeTrim(
            for: leader.state, divisor: 512, at: .zero)
        leader.apply(.act(try #require(trim)))
        #expect(leader.state.requestOutcomeCount == CacheBudgetPlanner.minOutcomes)
    }
}
