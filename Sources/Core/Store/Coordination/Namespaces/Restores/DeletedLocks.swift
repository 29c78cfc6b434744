// The holders of a deleted or replaced group's locks learn of the loss only at their next renewal. So its
// nodes report the locks once their replicas have closed, and a restored group starts only after that.

package import Primitives

/// The locks of one namespace or shard whose group has left the catalogue.
package struct DeletedLocks: FieldCodable, Equatable {
    /// For how long the record waits for a node that is down. Changing it would make replicas diverge.
    fileprivate static let reportTimeout: Int64 = 86_400_000

    package fileprivate(set) var name: String = ""
    /// The last group of this name.
    package fileprivate(set) var group: GroupID = .first
    /// Nil if the groups of this name had different layouts.
    fileprivate var sharding: Sharding?
    /// The nodes that have yet to report the locks of their replicas.
    package fileprivate(set) var awaitedNodes: [NodeID] = []
    /// Whether any replica of the last group has reported.
    package fileprivate(set) var hasReport: Bool = false
    fileprivate var delay: LockDelay = LockDelay()
    fileprivate var timer: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&sharding)
        try f.hidden(&awaitedNodes)
        try f.hidden(&hasReport)
        try f.hidden(&delay)
        try f.hidden(&timer)
    }

    fileprivate static func row(of name: String) -> RowKey {
        RowKey(.deletedLocks, names: [Namespace.split(name).namespace, name])
    }
}

/// Adds the locks of a node's closed replica to a ``DeletedLocks`` record.
package struct ReportDeletedLocks: Action {
    package static let code: ActionCode = ActionCode(121, 17)
    package static let minLevel: FormatLevel = .safeRestore
    private var name: String = ""
    private var group: GroupID = .first
    private var node: NodeID = .zero
    private var delay: LockDelay = LockDelay()
    package init() {}

    package init(_ delay: LockDelay, for record: DeletedLocks, from node: NodeID) {
        name = record.name
        group = record.group
        self.node = node
        self.delay = delay
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&node)
        try f.hidden(&delay)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var record: DeletedLocks = state.coordination.value(DeletedLocks.row(of: name)) else {
            return NamespaceChange()
        }
        if record.group == group {
            record.awaitedNodes.removeAll { $0 == node }
            record.hasReport = true
        }
        record.delay.formUnion(delay)
        state.keep(record)
        return NamespaceChange()
    }
}

/// Passes the reported locks on to a namespace's restored groups, which can then start.
package struct InheritLocks: Action {
    package static let code: ActionCode = ActionCode(121, 15)
    package static let minLevel: FormatLevel = .safeRestore
    private var name: String = ""
    /// The newest of the waiting groups. Those of a later restore have other predecessors.
    private var group: GroupID = .first
    package init() {}

    package init(namespace: String, group: GroupID) {
        name = namespace
        self.group = group
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        let shards: [Namespace] = state.shards(of: name)
        let heirs: [Namespace] = shards.filter(\.restored.awaitsLocks)
        guard heirs.map(\.group).max() == group, let layout = heirs.first?.sharding else {
            return NamespaceChange()
        }
        var own: [String: LockDelay] = [:]
        // With another layout, a lock may belong to any new shard.
        var common: LockDelay = LockDelay()
        let records: [DeletedLocks] = state.deletedLocks(of: name)
        let unknown: [String] = records.filter { !$0.hasReport }.map(\.name)
        if let first = unknown.first, var job = state.restoreJob(of: name) {
            let others: String = unknown.count > 1 ? " and \(unknown.count - 1) other shards" : ""
            job.warnings.append(
                "no replica of '\(first)'\(others) has reported its locks: stop their holders, because "
                    + "locks that were taken after the backup may be granted again")
            state.set(job)
        }
        for record in records {
            let hasSameLayout: Bool = record.sharding == layout
            if hasSameLayout { own[record.name] = record.delay } else { common.formUnion(record.delay) }
            // From here on the new groups hold the delay, so an operator can end it for good.
            if hasSameLayout ? heirs.contains(where: { $0.name == record.name }) : heirs.count == shards.count
            {
                state.coordination.disarm(record.timer)
                state.coordination.remove(DeletedLocks.row(of: record.name))
            }
        }
        for var entry in heirs {
            entry.restored.awaitsLocks = false
            entry.restored.lockDelay = common
            entry.restored.lockDelay.formUnion(own[entry.name] ?? LockDelay())
            state.set(entry)
        }
        return NamespaceChange()
    }
}

extension Keyspace {
    /// Returns the records of a namespace's shards, or of all namespaces.
    package func deletedLocks(of namespace: String? = nil) -> [DeletedLocks] {
        var records: [DeletedLocks] = []
        coordination.forEach(namespace.map { RowKey(.deletedLocks, $0) } ?? RowKey(.deletedLocks)) {
            _, value in
            records.append(Coordination.decode(value))
            return true
        }
        return records
    }

    package func deletedLocks(awaiting node: NodeID) -> [DeletedLocks] {
        deletedLocks().filter { $0.awaitedNodes.contains(node) }
    }

    /// Asks the nodes of a group that is leaving the catalogue for its locks.
    mutating func awaitLocks(of entry: Namespace) {
        guard agreedLevel >= .safeRestore else { return }
        let earlier: DeletedLocks? = coordination.value(DeletedLocks.row(of: entry.name))
        var record: DeletedLocks = earlier ?? DeletedLocks()
        record.name = entry.name
        record.group = entry.group
        record.hasReport = false
        record.sharding = earlier == nil || earlier?.sharding == entry.sharding ? entry.sharding : nil
        record.awaitedNodes = Set(record.awaitedNodes + entry.replicas.map(\.node))
            .filter { !memberList.hasRemoved($0) }.sorted()
        // The group of an unfinished restore may not have started its own delay.
        record.delay.formUnion(entry.restored.lockDelay)
        keep(record)
    }

    /// Stores the record until its nodes have reported, and its longest lease has ended.
    fileprivate mutating func keep(_ record: DeletedLocks) {
        let row: RowKey = DeletedLocks.row(of: record.name)
        let timeout: Int64 = record.awaitedNodes.isEmpty ? 0 : DeletedLocks.reportTimeout
        var record: DeletedLocks = record
        coordination.disarm(record.timer)
        record.timer = coordination.arm(
            .deletedLocks(row), milliseconds: max(timeout, record.delay.longest + LockDelay.margin))
        coordination.set(row, record)
    }
}
