// The membership actions. Each returns the resulting member list.

package import Primitives

enum MemberActions {
    static let all: [any Action.Type] = [
        BootstrapMembers.self, ChangeMembers.self, PublishMemberKey.self, CreateJoinToken.self,
        JoinCluster.self, RecordAuthorities.self,
    ]
}

/// Stores the initial members (those that the nodes were started with) as the replicated member list. It is
/// proposed once every node's release supports that list.
package struct BootstrapMembers: Action {
    package static let code = ActionCode(52, 1)
    package var members: [ClusterMember] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.list("members", &members)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ClusterMembers {
        if state.memberList.version == 0, let last = members.last {
            var list = state.memberList
            (list.all, list.lastNumber) = (members, last.id.rawValue)
            state.set(&list)
        }
        return state.memberList
    }
}

/// The desired state of one member.
package struct MemberSpec: FieldCodable, Equatable {
    /// Whether the member must already exist, must be new, or may be either.
    package enum Presence: UInt8, StringEnumValue { case either = 1, known, new }

    package var name = "", presence = Presence.either
    /// The member's new peer URL and role. Nil keeps the current value.
    package var url: String?, role: DesiredRole?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.required)
        try f.hidden(&presence)
        try f("peer_url", &url)
        try f("role", &role)
    }
}

/// Changes the cluster membership atomically.
package struct ChangeMembers: AuthorizedAction {
    package static let code = ActionCode(52, 2)
    package var specs: [MemberSpec] = []
    /// Whether members that are not listed are removed.
    package var removesUnlisted = false
    /// The members that the proposing node could not reach. Set only if there are namespaces, whose replicas
    /// depend on them.
    package var unreachable: [NodeID] = []
    /// Whether a host that has the new member's URL is removed.
    package var reusesURL: Bool = false
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.list("members", &specs)
        try f.hidden(&removesUnlisted, extendedBy: &unreachable, unless: [], and: &reusesURL, unless: false)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> ClusterMembers {
        var list = state.memberList
        if specs.count == 1, specs[0].role == .leaver, state.removeExpiredHost(named: specs[0].name) {
            return list
        }
        do throws(MembershipRejection) {
            try change(&list)
            if let rejection = state.secretRejection(ofMembers: list) { throw rejection }
        } catch { throw .coordination(.member(error)) }
        guard list != state.memberList else { return list }
        // A whole list does not say which member replaces which.
        let successor: ClusterMember? =
            removesUnlisted || list.lastNumber != state.memberList.lastNumber + 1 ? nil : list.active.last
        if let rejection = state.namespaceRejection(
            ofMembers: list, unreachable: unreachable, hasSuccessor: successor != nil)
        {
            throw .namespace(rejection)
        }
        state.replaceMembers(by: &list, expiring: displacedHosts(in: state.memberList))
        if let successor { state.passPins(to: successor) }
        state.repairNamespaces(unreachable: unreachable)
        return list
    }

    private func displacedHosts(in list: ClusterMembers) -> [NodeID] {
        guard reusesURL, let new = specs.last else { return [] }
        return list.all.filter { $0.role == .learner && $0.url == new.url && $0.name != new.name }.map(\.id)
    }

    /// Applies the change to `list`, or throws if it is invalid.
    package func change(_ list: inout ClusterMembers) throws(MembershipRejection) {
        guard list.version > 0 else { throw .unsupportedByCluster }
        var named: Set<NodeID> = []
        for spec in specs { named.insert(try list.upsert(spec)) }
        let unlisted: [NodeID] = removesUnlisted ? list.all.map(\.id).filter { !named.contains($0) } : []
        list.remove(unlisted + displacedHosts(in: list))
        let active = list.active
        guard active.contains(where: { $0.role == .voter }) else { throw .noVoter }
        guard active.count <= ClusterMembers.maxMembers else { throw .tooMany }
        for member in active {
            if let other = active.first(where: { $0.url == member.url && $0.id != member.id }) {
                throw .duplicateURL(member.url, of: other.name)
            }
        }
    }
}

extension ClusterMembers {
    mutating func remove(_ nodes: [NodeID]) {
        for index in all.indices where nodes.contains(all[index].id) { all[index].role = .leaver }
        let leavers: [NodeID] = all.filter { $0.role == .leaver }.map(\.id)
        let pruned: Set<NodeID> = Set(leavers.dropLast(Self.maxRemovedMembers))
        all.removeAll { pruned.contains($0.id) }
    }

    fileprivate mutating func upsert(_ spec: MemberSpec) throws(MembershipRejection) -> NodeID {
        guard let index = all.firstIndex(where: { $0.name == spec.name && $0.role != .leaver }) else {
            guard spec.presence != .known, let url = spec.url else { throw .notFound(spec.name) }
            lastNumber += 1
            var member = ClusterMember(id: NodeID(lastNumber), name: spec.name, url: url)
            member.role = spec.role ?? .voter
            all.append(member)
            return member.id
        }
        guard spec.presence != .new else { throw .exists(spec.name) }
        if let url = spec.url { all[index].url = url }
        if let role = spec.role { all[index].role = role }
        return all[index].id
    }
}

extension Keyspace {
    fileprivate mutating func set(_ list: inout ClusterMembers) {
        list.version += 1
        setMembers(list)
    }

    mutating func replaceMembers(by list: inout ClusterMembers, expiring hosts: [NodeID]) {
        recordExpiry(of: hosts)
        revokeKeys(outside: list)
        updateCertifiedHosts(for: list)
        recordChangeOfNodes()
        if rules.hasInboxes { updateInboxes(for: list, expiring: hosts) }
        for member in memberList.active where list.hasRemoved(member.id) { removePlacement(of: member.id) }
        set(&list)
    }

    mutating func setMembers(_ list: ClusterMembers) {
        coordination.set(RowKey(.members), list)
        memberList = list
    }

    /// Clears the member list, because the state is being restored into a new cluster.
    mutating func clearMembers() {
        for member in memberList.active { removePlacement(of: member.id) }
        coordination.remove(RowKey(.members))
        coordination.remove(RowKey(.expiredHosts))
        coordination.remove(RowKey(.memberKeys))
        _ = coordination.removeAll(RowKey(.etcdURL))
        _ = coordination.removeAll(RowKey(.certifiedKey))
        // The new cluster gives the IDs to other members.
        for row in coordination.keys(RowKey(.replaceableMember)) { coordination.set(row, NodeID.zero) }
        memberList = ClusterMembers()
    }
}
