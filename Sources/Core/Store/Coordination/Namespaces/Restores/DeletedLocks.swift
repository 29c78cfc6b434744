// The holders of a deleted or replaced group's locks learn of the loss only at their next renewal. So its
// nodes report the locks once their replicas have closed, and a successor starts only after that. A
// carrier that goes on fences the shard instead, and one report of that last state suffices.

package import Primitives

/// The locks that one group has granted in a store that has left the catalogue.
package struct DeletedLocks: FieldCodable, Equatable {
    /// For how long the record waits for a node that is down. Changing it would make replicas diverge.
    fileprivate static let reportTimeout: Int64 = 86_400_000

    package fileprivate(set) var name: String = ""
    package fileprivate(set) var group: GroupID = .first
    /// Zero for the group's own store.
    package fileprivate(set) var shard: ShardID = .zero
    fileprivate var sharding: Sharding = Sharding()
    /// The nodes that have yet to report the locks of their replicas.
    package fileprivate(set) var awaitedNodes: [NodeID] = []
    /// The nodes of the group's voters, before and after any move, and those that have reported data.
    fileprivate var oldVoters: [NodeID] = []
    fileprivate var newVoters: [NodeID] = []
    fileprivate var reporters: [NodeID] = []
    fileprivate var delay: LockDelay = LockDelay()
    /// Whether restored groups already have the delay, so that they need each further report at once.
    package fileprivate(set) var isInherited: Bool = false
    fileprivate var timer: UInt64 = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&sharding)
        try f.hidden(&awaitedNodes)
        try f.hidden(&oldVoters)
        try f.hidden(&newVoters)
        try f.hidden(&reporters)
        try f.hidden(&isInherited, extendedBy: &shard, unless: .zero)
        try f.hidden(&delay)
        try f.hidden(&timer)
    }

    /// Whether every quorum that could grant a lock includes a replica that has reported.
    package var isComplete: Bool {
        [oldVoters, newVoters].allSatisfy { $0.count(where: reporters.contains) * 2 >= $0.count }
    }

    /// Whether the shard's carrier must fence it, unless that leaves the catalogue too.
    package var awaitsFence: Bool { shard != .zero && !awaitedNodes.isEmpty }

    /// Returns the nodes whose replicas may still be open, if they are enough to commit a write.
    fileprivate func openQuorum(among members: ClusterMembers) -> [NodeID] {
        [oldVoters, newVoters].flatMap { voters -> [NodeID] in
            let open: [NodeID] = voters.filter { awaitedNodes.contains($0) && !members.hasRemoved($0) }
            return open.count * 2 > voters.count ? open : []
        }
    }

    /// With another layout, a lock may belong to any shard.
    fileprivate func precedes(_ entry: Namespace) -> Bool { entry.sharding != sharding || entry.name == name }

    fileprivate static func row(of name: String, _ group: GroupID, _ shard: ShardID) -> RowKey {
        let namespace: String = Namespace.split(name).namespace
        guard shard != .zero else { return RowKey(.deletedLocks, namespace, UInt64(group.rawValue)) }
        return RowKey(.deletedLocks, namespace, "shard \(shard) in \(group)".utf8)
    }
}

/// Adds the locks of a node's closed replica to a ``DeletedLocks`` record.
package struct ReportDeletedLocks: Action {
    package static let code: ActionCode = ActionCode(121, 17)
    private var name: String = ""
    private var group: GroupID = .first
    private var shard: ShardID = .zero
    private var node: NodeID = .zero
    private var delay: LockDelay = LockDelay()
    private var hasData: Bool = false
    private var isFenced: Bool = false
    package init() {}

    /// `hasData` is false if the replica may have lost entries that it had acknowledged.
    package init(_ delay: LockDelay, hasData: Bool, for record: DeletedLocks, from node: NodeID) {
        name = record.name
        group = record.group
        shard = record.shard
        self.node = node
        self.delay = delay
        self.hasData = hasData
    }

    /// Reports the state in which a carrier has fenced the shard, which is the same on all of its replicas.
    package init(_ delay: LockDelay, ofFenced record: DeletedLocks) {
        self.init(delay, hasData: false, for: record, from: .zero)
        isFenced = true
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&node)
        try f.hidden(&hasData, extendedBy: &shard, unless: .zero, and: &isFenced, unless: false)
        try f.hidden(&delay)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        let row: RowKey = DeletedLocks.row(of: name, group, shard)
        guard var record: DeletedLocks = state.coordination.value(row) else { return NamespaceChange() }
        if isFenced {
            record.awaitedNodes = []
            record.reporters = Set(record.oldVoters + record.newVoters).sorted()
            // The carrier may drop the shard now.
            state.coordination.notifications.append(.changed(RowKey(.carrier, group.rawValue)))
        }
        record.awaitedNodes.removeAll { $0 == node }
        if hasData, !record.reporters.contains(node) { record.reporters.append(node) }
        if record.isInherited { passOn(after: record, in: &state) }
        record.delay.formUnion(delay)
        state.keep(record)
        return NamespaceChange()
    }

    private func passOn(after record: DeletedLocks, in state: inout Keyspace) {
        // The TTLs start now, because a partitioned group may have served until this report.
        let added: LockDelay = delay.subtracting(record.delay)
        guard added != LockDelay() else { return }
        for var entry in state.shards(of: Namespace.split(name).namespace)
        where record.precedes(entry) {
            entry.restored.lockDelay.formUnion(added)
            // A group adopts the delay together with a version of its replicas. A carried shard has no
            // version of its own, and gets ``DelayShardLocks``.
            entry.version += 1
            state.set(entry)
        }
    }
}

/// Passes the reported locks on to a namespace's new or restored groups, which can then start.
package struct InheritLocks: Action {
    package static let code: ActionCode = ActionCode(121, 15)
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
        let waiting: [Namespace] = (shards + state.carriers(of: name)).filter(\.restored.awaitsLocks)
        let groups: Set<GroupID> = Set(waiting.map(\.group))
        let heirs: [Namespace] = shards.filter { groups.contains($0.group) }
        guard groups.max() == group, let layout = (heirs.first ?? shards.first)?.sharding else {
            return NamespaceChange()
        }
        var own: [String: LockDelay] = [:]
        // With another layout, a lock may belong to any new shard.
        var common: LockDelay = LockDelay()
        let records: [DeletedLocks] = state.deletedLocks(of: name).filter { !$0.isInherited }
        let unknown: [String] = Set(records.filter { !$0.isComplete }.map(\.name)).sorted()
        if let first = unknown.first, var job = state.restoreJob(of: name) {
            let others: String = unknown.count > 1 ? " and \(unknown.count - 1) other shards" : ""
            job.warnings.append(
                "too few replicas of '\(first)'\(others) have reported their locks: stop the holders, "
                    + "because the most recent locks may be granted again")
            state.set(job)
        }
        // A restore may also bring back holders, which only the delay of all locks covers.
        let isEmpty: Bool = state.rules.awaitsDeletedHolders && !heirs.contains(where: \.isRestoring)
        for var record in records {
            let delay: LockDelay =
                isEmpty && record.isComplete ? record.delay.narrowedToHolders() : record.delay
            let hasSameLayout: Bool = record.sharding == layout
            if hasSameLayout {
                own[record.name, default: LockDelay()].formUnion(delay)
            } else {
                common.formUnion(delay)
            }
            // From here on the new groups hold the delay, so an operator can end it for good.
            if hasSameLayout ? heirs.contains(where: { $0.name == record.name }) : heirs.count == shards.count
            {
                record.isInherited = true
                state.keep(record)
            }
        }
        var longest: (all: Int64, long: Int64) = (0, 0)
        let carriers: Set<GroupID> = Set(waiting.filter(\.isCarrier).map(\.group))
        for var entry in waiting {
            entry.restored.awaitsLocks = false
            // A new carrier creates its shards from its own store, and so starts the delays of all of them.
            if !entry.isCarried || !carriers.contains(entry.group) {
                entry.restored.lockDelay = common
                for heir in entry.isCarrier ? heirs.filter({ $0.group == entry.group }) : [entry] {
                    entry.restored.lockDelay.formUnion(own[heir.name] ?? LockDelay())
                }
            }
            state.set(entry)
            longest.all = max(longest.all, entry.restored.lockDelay.milliseconds)
            longest.long = max(longest.long, entry.restored.lockDelay.longest)
        }
        if state.rules.sparesLeasedData, !isEmpty, var job = state.restoreJob(of: name),
            let text = LockDelaySummary(all: longest.all, long: longest.long).text,
            !job.shards.contains(where: { $0.contents.warnings.contains(text) })
        {
            job.warnings.append(text)
            state.set(job)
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

    /// Returns the names of the nodes on which a deleted namespace may still accept writes.
    package func nodesServing(deleted name: String) -> [String] {
        let nodes: Set<NodeID> = Set(deletedLocks(of: name).flatMap { $0.openQuorum(among: memberList) })
        return memberList.active.filter { nodes.contains($0.id) }.map(\.name)
    }

    /// Asks the nodes of shards that are leaving the catalogue for their locks, on both sides of a move.
    mutating func awaitLocks(of entries: [Namespace]) {
        guard rules.delaysLocksAfterRestore, let namespace = entries.first?.baseName else { return }
        let earlier: [DeletedLocks] = deletedLocks(of: namespace)
        for var record in earlier where record.isInherited && entries.contains(where: record.precedes) {
            // An operator may have ended an inherited delay. What remains is in the successor's own report.
            record.delay = LockDelay()
            record.isInherited = false
            keep(record)
        }
        let arriving: [Namespace] = entries.compactMap { entry in
            entry.residence.destination.flatMap(carrier).map(entry.arrived(in:))
        }
        for entry in entries + arriving {
            var record: DeletedLocks = DeletedLocks()
            record.name = entry.name
            record.group = entry.group
            record.shard = entry.residence.shard
            record.sharding = entry.sharding
            // A group that has never served has granted no lock.
            if entry.servesClients {
                record.oldVoters = entry.voters.map(\.node)
                record.newVoters = entry.desiredReplicas.map(\.node)
            }
            if entry.servesClients || !earlier.contains(where: { $0.name == entry.name }) {
                record.awaitedNodes = Set(entry.replicas.map(\.node)).filter { !memberList.hasRemoved($0) }
                    .sorted()
            }
            // The group of an unfinished restore may not have started its own delay.
            record.delay = entry.restored.lockDelay
            if let carrier = carrier(entry.group) { record.delay.formUnion(carrier.restored.lockDelay) }
            keep(record)
        }
    }

    /// A host that returns under a new ID still has its old replicas.
    mutating func awaitLocks(from new: NodeID, insteadOf old: NodeID) {
        func replacing(_ nodes: [NodeID]) -> [NodeID] { nodes.map { $0 == old ? new : $0 } }
        for var record in deletedLocks(awaiting: old) {
            record.awaitedNodes = replacing(record.awaitedNodes)
            record.oldVoters = replacing(record.oldVoters)
            record.newVoters = replacing(record.newVoters)
            keep(record)
        }
    }

    /// Stores the record until its nodes have reported, and its delay has ended or been inherited.
    fileprivate mutating func keep(_ record: DeletedLocks) {
        let row: RowKey = DeletedLocks.row(of: record.name, record.group, record.shard)
        let timeout: Int64 = record.awaitedNodes.isEmpty ? 0 : DeletedLocks.reportTimeout
        var record: DeletedLocks = record
        coordination.disarm(record.timer)
        if record.isInherited, record.isComplete || record.awaitedNodes.isEmpty {
            coordination.remove(row)
            return
        }
        record.timer = coordination.arm(
            .deletedLocks(row), milliseconds: max(timeout, record.delay.longest + LockDelay.margin))
        coordination.set(row, record)
    }
}
