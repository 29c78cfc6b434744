// A join token is an access token of a user that cannot exist. It is listed, revoked and purged like any
// other, but authenticates no request: only ``JoinCluster`` accepts it.

package import Primitives

extension AccessToken {
    /// No real user can have this name, because user names cannot contain a slash.
    package static let joinUser: String = "/join"
}

/// Creates a join token. It has no parent, so it outlasts the login that has created it.
package struct CreateJoinToken: AccessAction {
    package static let code: ActionCode = ActionCode(53, 230)
    package var token: NewToken = NewToken()
    /// The name of the member that the token replaces.
    package var replaces: String?
    package init() {}

    package func usesReserve(in _: Keyspace) -> Bool { true }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token)
        try f.hidden(&replaces)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [RequiredPermission(.admin, .auth), RequiredPermission(.admin, .cluster)]
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        let replaced: ClusterMember? = replaces.flatMap(state.memberList.member(named:))
        if let replaces, replaced == nil { throw .coordination(.member(.notFound(replaces))) }
        let created: AccessChange = try state.createToken(token, for: AccessToken.joinUser)
        if let replaced { state.coordination.set(RowKey(.replaceableMember, token.id), replaced.id) }
        return created
    }
}

/// Adds a member on the authority of a join token, whose secret the proposing node has checked.
package struct JoinCluster: Action {
    package static let code: ActionCode = ActionCode(230, 1)
    /// The token's id.
    package var token: String = ""
    package var name: String = ""
    package var url: String = ""
    package var role: DesiredRole = .learner
    package var replaces: String?
    /// The fingerprint of the key for which the member gets certificates; nil if it has its own.
    package var key: String?
    /// The members that the proposing node could not reach. Such a host loses its URL to the new member.
    package var unreachable: [NodeID] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&token)
        try f.hidden(&name)
        try f.hidden(&url)
        try f.hidden(&role)
        try f.hidden(&replaces)
        try f.hidden(&key)
        try f.hidden(&unreachable)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    /// The same change as an administrator would request it.
    package func change(of list: ClusterMembers) -> ChangeMembers {
        var change: ChangeMembers = ChangeMembers()
        if let replaces {
            change.specs = [MemberSpec { ($0.name, $0.presence, $0.role) = (replaces, .known, .leaver) }]
        }
        change.specs.append(MemberSpec { ($0.name, $0.presence, $0.url, $0.role) = (name, .new, url, role) })
        change.unreachable = unreachable
        change.reusesURL = list.active.contains { $0.url == url && unreachable.contains($0.id) }
        return change
    }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> ClusterMembers {
        guard var stored = state.joinToken(token, at: state.lastTime) else {
            throw .access(.unknownPrincipal)
        }
        let target: NodeID? = state.coordination.value(RowKey(.replaceableMember, token))
        if isRepetition(in: state, replacing: target) { return state.memberList }
        do throws(MembershipRejection) {
            try check(in: state, replacing: target)
        } catch { throw .coordination(.member(error)) }
        let list: ClusterMembers = try change(of: state.memberList).apply(in: &state, for: id)
        if let key, let member = list.member(named: name) { state.certify(key, as: member) }
        stored.lastUsedAt = state.lastTime
        state.set(stored)
        return list
    }

    /// Whether this node has joined already, but has missed the response.
    private func isRepetition(in state: Keyspace, replacing target: NodeID?) -> Bool {
        guard let member = state.memberList.member(named: name), member.url == url else { return false }
        if let key { return state.certifiedHost(withKey: key)?.id == member.id }
        return replaces == name && target.map(state.memberList.hasRemoved) == true
    }

    private func check(in state: Keyspace, replacing target: NodeID?) throws(MembershipRejection) {
        let replaced: ClusterMember? = replaces.flatMap(state.memberList.member(named:))
        guard (replaces == nil) == (target == nil), replaced?.id == target else {
            throw .otherReplacement(state.memberList.active.first { $0.id == target }?.name ?? "")
        }
        guard let key else { return }
        guard role == .learner, replaced?.role != .voter else { throw .lacksSecret(name) }
        // An expired host may join again with its key, but no other node may take that over.
        if let host = state.certifiedHost(withKey: key),
            host.name != name || state.memberList.member(named: name) != nil
        {
            throw .exists(host.name)
        }
    }
}

extension Keyspace {
    /// Whether every member can apply the actions of join tokens.
    package var supportsJoinTokens: Bool { rules.certifiesHosts }

    /// Returns the join token with this id, unless it has expired.
    package func joinToken(_ id: String, at time: WallTime) -> AccessToken? {
        access.tokens[id].flatMap { $0.user == AccessToken.joinUser && !$0.hasExpired(at: time) ? $0 : nil }
    }
}
