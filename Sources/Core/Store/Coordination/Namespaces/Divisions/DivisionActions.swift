// The actions that drive a ``Division``. They are applied in the root group.
package import Primitives

/// Begins to divide a namespace. It has no effect if the namespace has these shards, or is about to.
///
/// It adds next to no data, and is the remedy for full nodes, so they accept it.
package struct DivideNamespace: NamespaceAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(121, 35)
    package var name: String = ""
    package var count: Int = 1
    /// Nil keeps the current one.
    package var depth: Int?

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &count, &depth)
        try f.check(Namespace.isValidName(name), "name", Namespace.nameRule)
        try f.check(Sharding.counts.contains(count), "shards", "is invalid")
        try f.check(depth.map(Sharding.depths.contains) ?? true, "depth", "is invalid")
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package func isSatisfied(by sharding: Sharding) -> Bool {
        sharding.count == count && sharding.depth == depth ?? sharding.depth
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        let parents: [Namespace] = state.shards(of: name)
        guard let old = parents.first?.sharding else { throw .namespace(.notFound(name)) }
        let unchanged: NamespaceChange = NamespaceChange { $0.shards = parents }
        if state.isDividing(name), let running = state.division(of: name)?.plan.sharding {
            if isSatisfied(by: running) { return unchanged }
            throw .namespace(.indivisible(name, reason: "it is being divided into \(running.count) shards"))
        }
        if isSatisfied(by: old) { return unchanged }
        if let reason = obstacle(in: old) ?? obstacle(among: parents, in: state) {
            throw .namespace(.indivisible(name, reason: reason))
        }
        guard state.coordination.count(RowKey(.namespace)) - old.count + count <= Limits.groups else {
            throw .namespace(.tooMany)
        }
        var division: Division = Division()
        division.name = name
        division.parents = parents.map(\.shardID)
        division.revisions = parents.map { _ in .zero }
        division.startedAt = state.lastTime
        division.plan.oldCount = old.count
        division.plan.sharding.count = count
        division.plan.sharding.depth = depth ?? old.depth
        division.plan.id = state.nextGroupID()
        for _ in 1..<count { _ = state.nextGroupID() }
        state.set(division)
        return unchanged
    }

    private func obstacle(in old: Sharding) -> String? {
        if old.count > 1, let depth, depth != old.depth {
            return old.depth == 0
                ? "it has shards without a depth, which can't be changed"
                : "its depth is \(old.depth), which can't be changed"
        }
        guard count <= old.count || !count.isMultiple(of: old.count) else { return nil }
        return "it has \(old.count) shards, and the new number must be a greater multiple of that"
    }

    private func obstacle(among parents: [Namespace], in state: Keyspace) -> String? {
        let isRestoring: Bool = parents.contains {
            $0.isRestoring || $0.isReady && $0.restored != RestoredGroup()
        }
        if isRestoring || state.restoreJob(of: name)?.isActive == true {
            return "it is being restored: wait until that has finished"
        }
        if !parents.allSatisfy(\.isReady) { return "it is still being created: wait until it is ready" }
        if let moving = parents.first(where: { $0.residence.destination != nil }) {
            return "'\(moving.name)' is moving to another group: wait until it has arrived"
        }
        if parents.count > 1, !parents.allSatisfy(\.isCarried) {
            return "its shards are still being packed into shared groups: wait until that has finished"
        }
        for member in state.memberList.active {
            for port in state.placement(of: member.id).report.ports where port.namespace == name {
                return "\(member.name) serves it on its \(port.api.title) port, which needs a namespace "
                    + "without shards"
            }
        }
        return nil
    }
}

/// Records that a group has prepared its parents, or why the division can't go on.
package struct ReportDivision: NamespaceAction {
    package static let code: ActionCode = ActionCode(121, 36)
    /// The obstacle of a group that has waited too long. Only the root group knows for which other one.
    package static let overdue: String = "overdue"
    private var name: String = ""
    package private(set) var id: ShardID = .zero
    private(set) var prepared: [ShardID] = []
    /// The last revision of each prepared parent.
    private var revisions: [Revision] = []
    package var obstacle: String?
    /// That of a prepared parent. It is needed if that is the only one.
    private var history: HistoryID?

    package init() {}

    init(_ division: Division) {
        name = division.name
        id = division.plan.id
    }

    mutating func add(_ parent: ShardID, _ state: Keyspace) {
        prepared.append(parent)
        history = state.historyID
        revisions.append(state.revision)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &id, &prepared)
        try f.hidden(&obstacle, &history, &revisions)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leaders of the namespace's groups propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var division = state.division(of: name), division.plan.id == id, division.state == .preparing
        else { return NamespaceChange() }
        for (parent, revision) in zip(prepared, revisions) {
            if let index = division.parents.firstIndex(of: parent) { division.revisions[index] = revision }
        }
        if !state.isDividing(name) {
            division.state = .refused
        } else if !division.revisions.contains(.zero) {
            // This comes before an obstacle, because a sealed own store can't resume.
            division.state = .done
            replaceParents(of: division, in: &state)
        } else if let obstacle {
            division.state = .refused
            let late: Namespace? = division.revisions.firstIndex(of: .zero).map { state.shards(of: name)[$0] }
            division.obstacle = obstacle
            if obstacle == Self.overdue, let late {
                division.obstacle =
                    "group \(late.group.rawValue), which has '\(late.name)', did not respond in time: "
                    + "check its quorum with parley ns show, and retry"
            }
        }
        state.set(division)
        return NamespaceChange()
    }

    private func replaceParents(of division: Division, in state: inout Keyspace) {
        let plan: DivisionPlan = division.plan
        let parents: [Namespace] = state.shards(of: name)
        var layout: ShardLineage.Layout = ShardLineage.Layout()
        layout.shards = parents.map(\.shardID)
        layout.endedAt = state.lastTime
        layout.revisions = division.revisions
        if parents.count == 1 { layout.history = history }
        var lineage: ShardLineage = state.lineage(of: parents)
        lineage.layouts.append(layout)
        lineage.latest = plan
        state.coordination.set(RowKey(.shardLineage, name), lineage)

        for (index, parent) in parents.enumerated() {
            state.remove(parent)
            var entry: Namespace = parent
            entry.residence = Residence()
            if !parent.isCarried {
                entry.name = Namespace.carrierName(parent.group, of: name)
                state.set(entry)
            }
            entry.sharding = plan.sharding
            for child in plan.children(ofParent: index) {
                entry.name = plan.sharding.name(ofShard: child, in: name)
                entry.residence.shard = plan.childID(at: child)
                entry.residence.target = parent.residence.target
                state.set(entry)
            }
        }
        for var carrier in state.carriers(of: name) {
            carrier.sharding = plan.sharding
            state.set(carrier)
        }
    }
}
