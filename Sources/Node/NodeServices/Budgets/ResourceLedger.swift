package import Diagnostics

/// Adds up what a node's replicas use, so that each can apply the node's budgets. It is not thread-safe.
package final class ResourceLedger {
    package static let concurrentCheckpoints: Int = 2
    static let concurrentFetches: Int = 4

    package let checkpoints: SlotQueue = SlotQueue(capacity: ResourceLedger.concurrentCheckpoints)
    package let fetches: SlotQueue = SlotQueue(capacity: ResourceLedger.concurrentFetches)
    package var reserve: DiskReserve
    /// The bytes of all writes that the namespaces' replicas have accepted since the start.
    package var acceptedBytes: Int = 0
    package fileprivate(set) var pendingBytes: Int = 0
    package fileprivate(set) var responseBytes: Int = 0
    package private(set) var total: ResourceUsage = ResourceUsage()
    /// The usage by namespace, with all of its shards on this node.
    package private(set) var namespaces: [String: ResourceUsage] = [:]
    /// The most that ``total`` has ever had of state.
    package private(set) var peakState: Int = 0
    /// The conditions of the replicas that are low on memory or disk space.
    package fileprivate(set) var conditions: [ObjectIdentifier: ResourceCondition] = [:]

    init(directory: String) { reserve = DiskReserve(in: directory) }

    /// The worst level that any replica has found.
    package var diskLevel: DiskBudget.Level { conditions.values.lazy.map(\.diskLevel).max() ?? .ample }

    package func largest(_ bytes: (ResourceUsage) -> Int) -> Int {
        namespaces.values.reduce(0) { max($0, bytes($1)) }
    }

    package func sizes(_ bytes: (ResourceUsage) -> Int) -> NamespaceSizes {
        NamespaceSizes(namespaces.mapValues(bytes))
    }

    fileprivate func replace(_ old: ResourceUsage, by new: ResourceUsage, in namespace: String) {
        total.replace(old, by: new)
        namespaces[namespace, default: ResourceUsage()].replace(old, by: new)
        if namespaces[namespace]?.replicas == 0 { namespaces[namespace] = nil }
        assert(total.replicas >= 0 && total.state >= 0, "an account returned more than it had")
        peakState = max(peakState, total.state)
    }
}

/// The bytes that one or more replicas use.
package struct ResourceUsage: Equatable {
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
package struct ResourceCondition: Equatable {
    package var isMemoryFull: Bool = false
    package var diskLevel: DiskBudget.Level = .ample
    package var diskShortage: ResourcePressure?
    /// Whether full disks make the replica's group reject writes.
    package var areDisksFull: Bool = false
}

/// One replica's entry in the ``ResourceLedger``.
package final class ResourceAccount {
    package let ledger: ResourceLedger
    package let namespace: String
    /// The replica's group gets one part in this many of each budget that is divided in advance.
    package var divisor: Int = 1 { didSet { assert(divisor >= 1, "a share is at most the whole budget") } }
    package var usage: ResourceUsage = ResourceUsage() {
        didSet { if usage != oldValue { ledger.replace(oldValue, by: usage, in: namespace) } }
    }
    package var condition: ResourceCondition = ResourceCondition() {
        didSet {
            guard condition != oldValue else { return }
            ledger.conditions[ObjectIdentifier(self)] = condition == ResourceCondition() ? nil : condition
        }
    }
    package var pendingBytes: Int = 0 { didSet { ledger.pendingBytes += pendingBytes - oldValue } }
    package var responseBytes: Int = 0 { didSet { ledger.responseBytes += responseBytes - oldValue } }

    /// `namespace` is the name without a shard's number.
    package init(namespace: String, in ledger: ResourceLedger) {
        self.namespace = namespace
        self.ledger = ledger
    }

    package var namespaceUsage: ResourceUsage { ledger.namespaces[namespace] ?? usage }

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
        responseBytes = 0
        ledger.checkpoints.finish(for: self)
        ledger.fetches.finish(for: self)
    }
}
