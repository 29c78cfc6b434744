package import Diagnostics
package import Platform
package import Primitives
import Synchronization

/// Adds up what a node's replicas use, so that each can apply the node's budgets. All event loops share it.
package final class ResourceLedger: Sendable {
    package static let concurrentCheckpoints: Int = 2
    static let concurrentFetches: Int = 4

    private struct Totals {
        var all: ResourceUsage = ResourceUsage()
        var namespaces: [String: ResourceUsage] = [:]
        var peakState: Int = 0
        var conditions: [ObjectIdentifier: ResourceCondition] = [:]
        var disk: (space: FileSystemSpace, measuredAt: Instant)?
    }

    package let checkpoints: SlotQueue = SlotQueue(capacity: ResourceLedger.concurrentCheckpoints)
    package let fetches: SlotQueue = SlotQueue(capacity: ResourceLedger.concurrentFetches)
    package let reserve: DiskReserve
    /// The log syncs of the namespaces, and the long turns of the event loops besides the main one.
    package let syncs: DurationQueue = DurationQueue()
    package let longTurns: DurationQueue = DurationQueue()
    package let metrics: MetricTotals = MetricTotals()
    private let totals: Mutex<Totals> = Mutex(Totals())
    // These are used for each request.
    private let accepted: Atomic<Int> = Atomic(0)
    private let pending: Atomic<Int> = Atomic(0)

    init(directory: String) {
        reserve = DiskReserve(in: directory)
        disk = FileSystemSpace(of: directory).map { ($0, .zero) }
    }

    /// The last measurement of the data directory's file system, by any replica.
    package var disk: (space: FileSystemSpace, measuredAt: Instant)? {
        get { totals.withLock { $0.disk } }
        set { totals.withLock { $0.disk = newValue } }
    }

    /// The bytes of all writes that the namespaces' replicas have accepted since the start.
    package var acceptedBytes: Int { accepted.load(ordering: .relaxed) }
    package var pendingBytes: Int { pending.load(ordering: .relaxed) }

    package func addAcceptedBytes(_ count: Int) { if count != 0 { accepted.add(count, ordering: .relaxed) } }
    fileprivate func addPendingBytes(_ count: Int) {
        if count != 0 { pending.add(count, ordering: .relaxed) }
    }

    package var total: ResourceUsage { totals.withLock { $0.all } }
    package var namespaceCount: Int { totals.withLock { $0.namespaces.count } }
    /// The most that ``total`` has ever had of state.
    package var peakState: Int { totals.withLock { $0.peakState } }
    /// The conditions of the replicas that are low on memory or disk space, or wait for the disk.
    package var conditions: [ResourceCondition] { totals.withLock { Array($0.conditions.values) } }
    package var hasConditions: Bool { totals.withLock { !$0.conditions.isEmpty } }

    package var isDiskStalled: Bool {
        totals.withLock { $0.conditions.values.contains(where: \.isDiskStalled) }
    }

    /// The worst level that any replica has found.
    package var diskLevel: DiskBudget.Level {
        totals.withLock { $0.conditions.values.lazy.map(\.diskLevel).max() ?? .ample }
    }

    /// Returns the usage of a namespace, with all of its shards on this node.
    package func usage(of namespace: String) -> ResourceUsage? {
        totals.withLock { $0.namespaces[namespace] }
    }

    package func largest(_ bytes: (ResourceUsage) -> Int) -> Int {
        totals.withLock { $0.namespaces.values.reduce(0) { max($0, bytes($1)) } }
    }

    package func sizes(_ bytes: (ResourceUsage) -> Int) -> NamespaceSizes {
        NamespaceSizes(totals.withLock { $0.namespaces }.mapValues(bytes))
    }

    fileprivate func replace(_ old: ResourceUsage, by new: ResourceUsage, in namespace: String) {
        totals.withLock { totals in
            totals.all.replace(old, by: new)
            totals.namespaces[namespace, default: ResourceUsage()].replace(old, by: new)
            if totals.namespaces[namespace]?.replicas == 0 { totals.namespaces[namespace] = nil }
            invariant(
                totals.all.replicas >= 0 && totals.all.state >= 0, "an account returned more than it had")
            totals.peakState = max(totals.peakState, totals.all.state)
        }
    }

    fileprivate func setCondition(_ condition: ResourceCondition, of account: ObjectIdentifier) {
        totals.withLock { $0.conditions[account] = condition == ResourceCondition() ? nil : condition }
    }
}

/// The bytes that one or more replicas use.
package struct ResourceUsage: Equatable, Sendable {
    package var replicas: Int
    /// The replicated state with its history, without its overhead in memory.
    package var state: Int
    package var history: Int
    package var memory: Int
    /// The current and the spare log segment, at their usual size.
    package var preallocation: Int

    package init(replicas: Int = 0, state: Int = 0, history: Int = 0, memory: Int = 0, preallocation: Int = 0)
    {
        self.replicas = replicas
        self.state = state
        self.history = history
        self.memory = memory
        self.preallocation = preallocation
    }

    fileprivate mutating func replace(_ old: ResourceUsage, by new: ResourceUsage) {
        replicas += new.replicas - old.replicas
        state += new.state - old.state
        history += new.history - old.history
        memory += new.memory - old.memory
        preallocation += new.preallocation - old.preallocation
    }
}

/// What a replica lacks on this node.
package struct ResourceCondition: Equatable, Sendable {
    package var isMemoryFull: Bool = false
    package var diskLevel: DiskBudget.Level = .ample
    package var diskShortage: ResourcePressure?
    /// Whether full disks make the replica's group reject writes.
    package var areDisksFull: Bool = false
    package var isDiskStalled: Bool = false
}

/// One replica's entry in the ``ResourceLedger``.
package final class ResourceAccount {
    package let ledger: ResourceLedger
    package let namespace: String
    /// The replica's group gets one part in this many of each budget that is divided in advance.
    package var divisor: Int = 1 { didSet { invariant(divisor >= 1, "a share is at most the whole budget") } }
    package var usage: ResourceUsage = ResourceUsage() {
        didSet { if usage != oldValue { ledger.replace(oldValue, by: usage, in: namespace) } }
    }
    package var condition: ResourceCondition = ResourceCondition() {
        didSet { if condition != oldValue { ledger.setCondition(condition, of: ObjectIdentifier(self)) } }
    }
    package var pendingBytes: Int = 0 { didSet { ledger.addPendingBytes(pendingBytes - oldValue) } }

    /// `namespace` is the name without a shard's number.
    package init(namespace: String, in ledger: ResourceLedger) {
        self.namespace = namespace
        self.ledger = ledger
    }

    package var namespaceUsage: ResourceUsage { ledger.usage(of: namespace) ?? usage }

    /// Returns the size of this namespace relative to the node's largest, from 0 to 1.
    package func relativeSize(_ bytes: (ResourceUsage) -> Int) -> Double {
        let largest: Int = ledger.largest(bytes)
        return largest > 0 ? Double(bytes(namespaceUsage)) / Double(largest) : 1
    }

    /// Gives everything back to the other replicas.
    package func close() {
        usage = ResourceUsage()
        condition = ResourceCondition()
        pendingBytes = 0
        ledger.checkpoints.finish(for: self)
        ledger.fetches.finish(for: self)
    }
}
