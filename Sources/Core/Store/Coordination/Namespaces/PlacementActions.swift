// The actions of automatic placement. They are applied in the root group.

package import Primitives

/// Changes the settings of automatic placement. Nil keeps a value.
package struct ChangePlacement: NamespaceAction, AuthorizedAction {
    package static let code = ActionCode(121, 6)
    package var repairAfter: Int64?, isPaused: Bool?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&repairAfter)
        try f.hidden(&isPaused)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> PlacementSettings {
        var settings = state.placementSettings
        settings.repairAfter = repairAfter ?? settings.repairAfter
        settings.isPaused = isPaused ?? settings.isPaused
        state.coordination.set(RowKey(.placementSettings), settings)
        return settings
    }
}

/// ``ChangePlacement`` with the settings of level 5.
package struct ChangeFleetSettings: AuthorizedAction {
    package static let code: ActionCode = ActionCode(121, 18)
    package var base: ChangePlacement = ChangePlacement()
    package var removeAfter: Int64?
    package var leaderZone: String?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&base)
        try f.hidden(&removeAfter)
        try f.hidden(&leaderZone)
    }

    package var permission: RequiredPermission { base.permission }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> PlacementSettings {
        try state.checkLeaderZone(leaderZone, among: state.memberList.active.filter { $0.role == .voter })
        var settings: PlacementSettings = try base.apply(in: &state, for: id)
        settings.removeAfter = removeAfter ?? settings.removeAfter
        settings.leaderZone = leaderZone ?? settings.leaderZone
        state.coordination.set(RowKey(.placementSettings), settings)
        return settings
    }
}

/// Starts or cancels moving all replicas off a node.
package struct DrainNode: NamespaceAction, AuthorizedAction {
    package static let code = ActionCode(121, 7)
    package var name = "", isDraining = true
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&isDraining)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ClusterMembers {
        guard let member = state.memberList.member(named: name) else { throw .namespace(.unknownNode(name)) }
        var placement = state.placement(of: member.id)
        guard placement.isDraining != isDraining else { return state.memberList }
        placement.isDraining = isDraining
        if isDraining, let rejection = state.pinRejection(ofLeaving: [member.id]) {
            throw .namespace(rejection)
        }
        if isDraining, let stranded = strandedNamespace(without: member.id, in: state) {
            throw .namespace(.noReplacement(stranded.clientName, node: name))
        }
        state.setPlacement(placement, of: member.id)
        if !isDraining { state.repairNamespaces() }
        return state.memberList
    }

    /// Returns a namespace whose replica on `node` would have nowhere to go.
    private func strandedNamespace(without node: NodeID, in state: Keyspace) -> Namespace? {
        let namespaces = state.groups()
        var placer = ReplicaPlacer(state, namespaces: namespaces)
        placer.exclude(node)
        return namespaces.first { namespace in
            namespace.desiredReplicas.contains { placer[$0.node]?.isDraining == true }
                && placer.nodes(for: namespace, replacingDraining: true).count
                    < namespace.desiredReplicas.count
        }
    }
}

/// Stores what a node reports about itself.
package struct ReportNode: NamespaceAction {
    package static let code = ActionCode(121, 8)
    package var node = NodeID.zero, report = NodeReport()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&node)
        try f.hidden(&report)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NodePlacement {
        var placement = state.placement(of: node)
        placement.report = report
        if state.memberList.active.contains(where: { $0.id == node }) {
            state.setPlacement(placement, of: node)
        }
        return placement
    }
}

/// Replaces one replica's node. It has no effect if the plan that it belongs to is out of date.
package struct MoveReplica: NamespaceAction, Equatable {
    package static let code = ActionCode(121, 9)
    package var name = "", group = GroupID.first, version: UInt64 = 0
    package var source = NodeID.zero, target = NodeID.zero, reason = MoveReason.request
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&group)
        try f.hidden(&version)
        try f.hidden(&source)
        try f.hidden(&target)
        try f.hidden(&reason)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the root group's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> NamespaceChange {
        guard var namespace = state.namespace(name), namespace.group == group else {
            throw .namespace(.notFound(name))
        }
        let hosts = namespace.desiredReplicas.map { $0.node == source ? target : $0.node }
        let members = state.memberList.active.filter { hosts.contains($0.id) }
        if namespace.version == version, members.count == hosts.count, !state.placement(of: target).isDraining
        {
            if namespace.isReady || !state.rules.restartsCreationOnMove {
                namespace.assign(to: members, because: reason)
            } else {
                state.restartCreation(of: &namespace, on: members)
            }
            state.set(namespace)
        }
        return NamespaceChange()
    }
}
