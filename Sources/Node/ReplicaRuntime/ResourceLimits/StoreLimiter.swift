import NodeServices
import NodeSettings
import Primitives
import Replication
import Store

/// Proposes the commands that keep one store's revision history and caches within the node's budgets.
final class StoreLimiter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private var planner: CacheBudgetPlanner
    private var nextCompaction: Instant = .zero

    init(core: ReplicaCore, submitter: CommandSubmitter) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        planner = CacheBudgetPlanner(ownLimit: core.environment.memoryBudget.limit)
    }

    /// The group's share of the budgets is divided among `stores`.
    func enforce(_ usage: borrowing ResourceMonitor, among stores: Int) {
        guard core.acceptsWrites else { return }
        if now >= nextCompaction, hasExcessHistory(usage, among: stores) { compactHistory() }
        planner.adoptLimits(of: usage.planner)
        proposeCacheBudget(
            isMemoryFull: usage.clusterPressure?.kind == .memory, divisor: account.divisor * stores)
    }

    private func hasExcessHistory(_ usage: borrowing ResourceMonitor, among stores: Int) -> Bool {
        var own: ResourceUsage = account.usage
        var namespace: ResourceUsage = account.namespaceUsage
        if core.shard != nil {
            own.state = core.keyspace.stateBytes
            own.history = core.keyspace.historyBytes
            namespace.replicas *= stores
        }
        let history: HistoryBudget = HistoryBudget(replica: own, namespace: namespace)
        let pressure: ResourcePressure? = usage.clusterPressure
        if pressure?.kind == .disk, history.fillsDisk { return true }
        if pressure?.kind == .memory || usage.used >= usage.budget.warning {
            // The member that is low on memory may have a far smaller limit than this node.
            let limit: Int = pressure.flatMap { $0.kind == .memory ? $0.threshold : nil } ?? .max
            let namespaces: Int = account.ledger.namespaceCount
            if history.fillsMemory(limit: min(limit, usage.budget.limit), namespaces: namespaces) {
                return true
            }
        }
        return history.exceeds(maxBytes: Int(clamping: core.keyspace.historyBounds.maximumBytes))
    }

    /// Compacts the older half of the revision history, to free memory before writes have to be rejected.
    /// Each further call halves what is left.
    private func compactHistory() {
        guard let revision = core.keyspace.middleOfHistory else { return }
        nextCompaction = now + .seconds(1)
        propose(.compact(revision))
    }

    private func proposeCacheBudget(isMemoryFull: Bool, divisor: Int) {
        if let trim = planner.outcomeTrim(for: core.keyspace, divisor: divisor, at: now) {
            propose(.act(trim))
        }
        let proposal: CacheBudget? = planner.proposal(
            for: core.keyspace, peers: memberList.peers.map(\.id), isMemoryFull: isMemoryFull,
            areDisksFull: account.condition.areDisksFull, divisor: divisor, at: now)
        if let proposal { propose(.act(SetCacheBudget { $0.budget = proposal })) }
    }

    private func propose(_ operation: Store.Operation) {
        submitter.submit(
            operation, token: core.pending.insert(.background), id: core.nextRequestID(),
            deadline: now + .seconds(1), on: nil)
    }
}
