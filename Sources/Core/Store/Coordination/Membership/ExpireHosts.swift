package import Primitives

/// Removes dead hosts that have no replicas. Unlike a node that an operator removes, they may join again.
package struct ExpireHosts: Action {
    package static let code: ActionCode = ActionCode(121, 19)
    package var nodes: [NodeID] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&nodes) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the root group's leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ClusterMembers {
        let hosts: [NodeID] = state.emptyHosts(among: nodes, catalogue: state.groups())
        guard !hosts.isEmpty else { return state.memberList }
        var list: ClusterMembers = state.memberList
        list.remove(hosts)
        state.replaceMembers(by: &list, expiring: hosts)
        return list
    }
}

/// Adds an expired host under a new ID. It then rejoins as after a lost disk, which needs no token.
package struct ReadmitHost: Action {
    package static let code: ActionCode = ActionCode(121, 20)
    package var node: NodeID = .zero
    package var url: String = ""
    /// Whether a host that has this URL is removed.
    package var reusesURL: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&node)
        try f.hidden(&url)
        try f.hidden(&reusesURL)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> ClusterMembers {
        guard let host = state.expiredHosts.first(where: { $0.id == node }) else { return state.memberList }
        let spec: MemberSpec = MemberSpec {
            $0.name = host.name
            $0.presence = .new
            $0.url = url
            $0.role = .learner
        }
        var change: ChangeMembers = ChangeMembers()
        change.specs = [spec]
        change.reusesURL = reusesURL
        let list: ClusterMembers = try change.apply(in: &state, for: id)
        guard let member = list.member(named: host.name) else { return list }
        state.passCertifiedKey(of: node, to: member)
        state.awaitLocks(from: member.id, insteadOf: node)
        state.setPlacement(NodePlacement { $0.isDraining = host.isDraining }, of: member.id)
        return list
    }
}

struct ExpiredHost: FieldCodable {
    var id: NodeID = .zero
    var name: String = ""
    var isDraining: Bool = false

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&name)
        try f.hidden(&isDraining)
    }
}

extension Keyspace {
    private static let maxExpiredHosts: Int = 1_000

    var expiredHosts: [ExpiredHost] { coordination.value(RowKey(.expiredHosts)) ?? [] }

    /// Returns the name of a host that was removed without an operator's request.
    package func expiredHost(_ node: NodeID) -> String? { expiredHosts.first { $0.id == node }?.name }

    /// Returns the learners without a replica.
    package func emptyHosts(among nodes: [NodeID], catalogue: some Sequence<Namespace>) -> [NodeID] {
        guard !nodes.isEmpty else { return [] }
        let empty: Set<NodeID> = Set(nodes).subtracting(catalogue.flatMap(\.replicas).map(\.node))
        return memberList.all.filter { $0.role == .learner && empty.contains($0.id) }.map(\.id)
    }

    /// Keeps a host from returning that is no member, because it has expired. Returns whether there was one.
    mutating func removeExpiredHost(named name: String) -> Bool {
        guard rules.removesExpiredHosts, memberList.member(named: name) == nil,
            expiredHosts.contains(where: { $0.name == name })
        else { return false }
        coordination.set(RowKey(.expiredHosts), expiredHosts.filter { $0.name != name })
        revokeKeys(outside: memberList)
        updateCertifiedHosts(for: memberList)
        return true
    }

    mutating func recordExpiry(of hosts: [NodeID]) {
        guard !hosts.isEmpty else { return }
        let added: [ExpiredHost] = memberList.all.filter { hosts.contains($0.id) }.map {
            ExpiredHost(id: $0.id, name: $0.name, isDraining: placement(of: $0.id).isDraining)
        }
        coordination.set(RowKey(.expiredHosts), Array((expiredHosts + added).suffix(Self.maxExpiredHosts)))
    }
}
