import Platform
import Primitives
import Replication
import Store
import Synchronization
import Testing

@testable import NodeServices
@testable import NodeSettings
@testable import ReplicaRuntime

@Suite struct NodeBudgetTests {
    private let ledger: ResourceLedger = ResourceLedger(directory: "unused")

    private func account(_ namespace: String, bytes: Int = 0) -> ResourceAccount {
        let account: ResourceAccount = ResourceAccount(namespace: namespace, in: ledger)
        account.usage = ResourceUsage(replicas: 1, state: bytes, memory: bytes)
        return account
    }

    @Test func `the shares of a node's groups never exceed the whole`() {
        let nodes: [NodeID] = [NodeID(1)]
        let groups: [String] = ["a", "b"] + Array(repeating: "carts", count: 48)
        var shares: BudgetShares = BudgetShares()
        #expect(shares.rootDivisor == 1)
        for name in groups { shares.addGroup(of: name, on: nodes) }
        let divisors: [Int] = [shares.rootDivisor] + groups.map { shares.divisor(of: $0, on: nodes) }
        #expect(divisors.map { 1 / Double($0) }.reduce(0, +) <= 1)
        #expect(shares.divisor(of: "carts", on: nodes) == 48 * shares.divisor(of: "a", on: nodes))
    }

    @Test(arguments: [64 << 20, 2 << 30])
    func `a restore has some memory while writes do, but never all of it`(limit: Int) {
        let budget = MemoryBudget(limit: limit)
        for used in [0, budget.warning - 1, budget.warning, budget.full - (1 << 20)] {
            #expect(budget.restoreLimit(using: used) >= used + (512 << 10))
            #expect(budget.restoreLimit(using: used) < budget.full)
        }
        #expect(budget.restoreLimit(using: 0) == budget.warning)
        #expect(budget.restoreLimit(using: budget.critical) == budget.full)
    }

    @Test func `a node on few cores has one thread, and a larger one up to four`() {
        #expect([1, 2, 3, 4, 64].map(ThreadCount.standard) == [1, 1, 3, 4, 4])
    }

    @Test func `the namespace that fills the memory stops first, however small its shards are`() {
        let shards: [ResourceAccount] = (0..<48).map { _ in account("carts", bytes: 16 << 20) }
        let medium: ResourceAccount = account("orders", bytes: 100 << 20)
        let tiny: ResourceAccount = account("default", bytes: 1 << 20)
        var monitor: ResourceMonitor = ResourceMonitor(budget: MemoryBudget(limit: 1 << 30))
        func stopped(using bytes: Int) -> [Bool] {
            monitor.used = bytes
            return [shards[0], medium, tiny].map { account in
                monitor.rank(account)
                return monitor.isFull(state: ledger.total.state)
            }
        }
        #expect(stopped(using: monitor.budget.full) == [true, false, false])
        #expect(stopped(using: monitor.budget.critical) == [true, true, false])
        for shard in shards { shard.close() }
        #expect(ledger.total.state == 101 << 20 && ledger.usage(of: "carts") == nil)
    }

    @Test func `the namespace that fills the disk stops first, and an empty one needs little space`() {
        let large: DiskBudget = DiskBudget(checkpoint: 4 << 20, largestNamespace: 200 << 20, relativeSize: 1)
        let small: DiskBudget = DiskBudget(
            checkpoint: 4 << 20, largestNamespace: 200 << 20, relativeSize: 0.02)
        #expect(
            large.isShort(free: 30 << 20, wasShort: false) && !small.isShort(free: 30 << 20, wasShort: true))
        let empty: DiskBudget = DiskBudget(checkpoint: 0, largestNamespace: 0, relativeSize: 1)
        #expect(!empty.isShort(free: 5 << 20, wasShort: true))
        #expect(48 * empty.logLimit(usual: 64 << 20, volume: 1 << 40, replicas: 48) <= 64 << 20)
    }

    @Test func `a node with many replicas starts to free space earlier`() {
        func level(replicas: Int) -> DiskBudget.Level {
            let node = ResourceUsage(replicas: replicas)
            return DiskBudget(checkpoint: 0, largestNamespace: 0, relativeSize: 1, node: node)
                .level(free: 100 << 20)
        }
        #expect(level(replicas: 1) == .ample && level(replicas: 48) == .low)
    }

    @Test func `the log and large checkpoints leave a reserve for the checkpoint after a deletion`() throws {
        let directory = "/tmp/parley-reserve-\(Entropy.seed())"
        try Files.createDirectory(directory)
        defer { try? Files.removeRecursively(directory) }
        let reserve = DiskReserve(in: directory)
        reserve.allocate()
        let releases = [Int.max, .max, 40 << 20, 1_000, 1_000].map { reserve.release(forCheckpointOf: $0) }
        #expect(releases == [true, false, false, true, false])
    }

    @Test func `the history of all shards counts`() {
        let history: HistoryBudget = HistoryBudget(
            replica: ResourceUsage(replicas: 1, history: 6 << 20),
            namespace: ResourceUsage(replicas: 48, history: 288 << 20))
        #expect(history.exceeds(maxBytes: 256 << 20) && !history.exceeds(maxBytes: 8 << 20))
        #expect(history.fillsMemory(limit: 1 << 30, namespaces: 1))
    }

    @Test func `checkpoints take turns, and a closed replica gives up its turn`() {
        let accounts: [ResourceAccount] = (0..<5).map { _ in account("carts") }
        let started = Mutex<[Int]>([])
        for (index, account) in accounts.enumerated() {
            ledger.checkpoints.enqueue(for: account) { started.withLock { $0.append(index) } }
        }
        #expect(started.withLock { $0 } == [0, 1])
        accounts[2].close()
        accounts[0].close()
        #expect(started.withLock { $0 } == [0, 1, 3])
    }

    @Test func `a replica is charged for its neighbours' writes, but keeps its share of pending writes`()
        throws
    {
        let core: ReplicaCore = try ComponentHarness().core
        let own: ResourceAccount = account("orders")
        own.divisor = 4
        let allowance: SharedAllowance = SharedAllowance(account: own, pendingLimit: 400)
        core.node.allowWrites(bytes: 1_000, at: core.now, wall: core.wall)
        allowance.renew(bytes: 1_000)
        ledger.addAcceptedBytes(700)
        account("carts").pendingBytes = 400
        for _ in 1...2 { allowance.meter(&core.node) { _ in } }
        #expect(core.node.replica.remainingAllowance == 300 && allowance.isDepleted)
        #expect(core.node.replica.limits.pendingBytes == 100)

        // Another event loop accepts writes during a step.
        allowance.meter(&core.node) { _ in ledger.addAcceptedBytes(200) }
        allowance.meter(&core.node) { _ in }
        #expect(core.node.replica.remainingAllowance == 100)
    }
}
