package import Primitives

/// Creates a login token for a JWT that the proposing node has verified.
package struct LogInIdentity: AccessAction {
    package static let code: ActionCode = ActionCode(53, 65)

    /// The ``IdentitySettings/epoch`` of the verification.
    package var epoch: UInt64 = 0
    /// Without a binding, there is no token, and the subject's users only lose roles.
    package var user: BoundUser = BoundUser()
    /// The roles of the user's groups; nil for a local user. With `claims`, they are derived again.
    package var roles: [String]?
    /// From level 6.
    package var claims: SubjectClaims?
    package var token: NewToken = NewToken()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&epoch)
        try f.hidden(&user)
        var hasRoles: Bool = roles != nil
        var names: [String] = roles ?? []
        try f.hidden(&hasRoles, extendedBy: &claims, unless: nil)
        if hasRoles { try f.hidden(&names) }
        roles = hasRoles ? names : nil
        try f.hidden(&token)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    /// Returns the login in a format that all members can decode.
    package func decodable(in state: Keyspace) -> LogInIdentity {
        var login: LogInIdentity = self
        if !state.rules.tracksSubjects { login.claims = nil }
        return login
    }

    /// Returns the action that records the claims of this refused login, so that the subject's earlier tokens
    /// lose the roles that it has lost. Returns nil if that would change nothing.
    package func withdrawal(in state: Keyspace) -> LogInIdentity? {
        var action: LogInIdentity = decodable(in: state)
        guard action.claims != nil else {
            guard user.bindings.isEmpty, roles != nil, action.rejection(in: state) == nil,
                let stored = state.boundUser(user.name)
            else { return nil }
            // The groups are stored even so, or an older JWT could bring the roles back.
            let hasRoles: Bool = state.access.users[user.name]?.roles.isEmpty == false
            return hasRoles || stored.groupsHash != user.groupsHash ? action : nil
        }
        action.roles = nil
        action.user.bindings = []
        guard action.rejection(in: state) == nil, let record = state.record(of: user.owner),
            user.issuedAt > record.issuedAt || user.issuedAt == record.issuedAt && claims != record.claims
        else { return nil }
        return action
    }

    // MARK: Checks

    /// A node also checks this before it proposes the action, so that a refusal costs no log entry.
    package func rejection(in state: Keyspace) -> AccessRejection? {
        guard epoch == state.access.identities.epoch else {
            return .identity(.settingsChanged, name: user.issuer)
        }
        let record: SubjectRecord? = state.record(of: user.owner)
        if let record, record.isSuspended { return .identity(.suspended, name: record.latestUser) }
        if state.access.isSuspended(user.name) { return .identity(.suspended, name: user.name) }
        guard user.issuedAt >= state.cutoff(of: user.owner) else {
            return .identity(.issuedBeforeCutoff, name: user.name)
        }
        // Deleting a local user deletes its bindings, which changes the epoch.
        guard roles != nil else {
            guard let (binding, uid) = serviceAccount(in: state),
                let known = state.coordination.value(RowKey(.boundAccount, binding), as: [UInt8].self)
            else { return nil }
            return known == uid ? nil : .identity(.otherServiceAccount, name: binding)
        }
        let owner: BoundUser? = state.boundUser(user.name)
        if state.access.users[user.name] == nil {
            if let rejection = state.rejectionOfNewUser(of: user.issuer) { return rejection }
        } else if owner?.issuer != user.issuer || owner?.subject.hasSameBytes(as: user.subject) != true {
            return .identity(.userTaken, name: user.name)
        }
        return isOutdated(record, owner, in: state) ? .identity(.outdatedGroups, name: user.name) : nil
    }

    private func isOutdated(_ record: SubjectRecord?, _ owner: BoundUser?, in state: Keyspace) -> Bool {
        guard let claims, let record, let newest = record.claims else {
            return owner.map { user.issuedAt < $0.issuedAt && user.groupsHash != $0.groupsHash } ?? false
        }
        return user.issuedAt < record.issuedAt && matches(claims, in: state) != matches(newest, in: state)
    }

    /// Kubernetes reuses names, so a binding for one service account belongs to the first UID that logs in,
    /// unless it matches the UID itself.
    private func serviceAccount(in state: Keyspace) -> (binding: String, uid: [UInt8])? {
        guard roles == nil, let uid = claims?[SubjectClaims.serviceAccountUID].first,
            let binding = user.bindings.first.flatMap({ state.access.identities.bindings[$0] }),
            binding.claims.contains(where: { $0.isSubject && !$0.isPrefix }),
            !binding.claims.contains(where: { $0.name == SubjectClaims.serviceAccountUID })
        else { return nil }
        return (binding.name, uid)
    }

    private func matches(_ claims: SubjectClaims, in state: Keyspace) -> [RoleMapper.Match] {
        var mapper: RoleMapper = RoleMapper()
        let bindings: [ClaimBinding] = state.access.identities.bindings.values.filter {
            $0.user == nil && $0.issuer == user.issuer
        }
        return mapper.matches(claims, among: bindings)
    }

    // MARK: Effect

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        if let rejection = rejection(in: state) { throw .access(rejection) }
        var changed: Keyspace = state
        if roles != nil, state.access.users[user.name] == nil { changed.makeRoom(forUserOf: user.issuer) }
        let own: RoleAssignment? = ownAssignment(in: state)
        let assignments: [RoleAssignment] = recordClaims(in: &changed) + (own.map { [$0] } ?? [])
        let modified: [RoleAssignment] = assignments.filter {
            $0.roles != state.access.users[$0.user.name]?.roles
        }
        if let first = modified.first {
            let isAlone: Bool = modified.count == 1 && !state.losesRole(first)
            try changed.changeWithoutLockout(only: isAlone ? first.user.name : nil) { state in
                for assignment in assignments { state.assign(assignment) }
            }
        } else {
            for assignment in assignments { changed.assign(assignment) }
        }
        if own != nil, let claims {
            var record: SubjectRecord = changed.record(of: user.owner) ?? SubjectRecord()
            record.claims = record.claims ?? claims
            record.latestUser = user.name
            changed.set(record, of: user.owner)
        }
        if let (binding, uid) = serviceAccount(in: state) {
            changed.coordination.set(RowKey(.boundAccount, binding), uid)
        }
        let created: AccessChange = try createToken(for: own?.user ?? user, in: &changed)
        state = changed
        return created
    }

    /// Returns nil for a local user.
    private func ownAssignment(in state: Keyspace) -> RoleAssignment? {
        guard let roles else { return nil }
        var stored: BoundUser = user
        stored.issuedAt = max(user.issuedAt, state.boundUser(user.name)?.issuedAt ?? 0)
        guard let claims else {
            return RoleAssignment(user: stored, roles: roles.filter { state.access.role($0) != nil })
        }
        return state.assignment(of: stored, claims, matches(claims, in: state))
    }

    /// Stores the claims of a known subject if they are its newest, and returns their effect on its users.
    private func recordClaims(in state: inout Keyspace) -> [RoleAssignment] {
        guard let claims, var record = state.record(of: user.owner), user.issuedAt >= record.issuedAt else {
            return []
        }
        let current: [RoleMapper.Match] = matches(claims, in: state)
        let previous: [RoleMapper.Match]? = record.claims.map { matches($0, in: state) }
        record.claims = claims
        record.issuedAt = user.issuedAt
        state.set(record, of: user.owner)
        guard current != previous else { return [] }
        // The cutoff outlasts an eviction of the user.
        if let previous, !current.roles.isSuperset(of: previous.roles) {
            state.raiseCutoff(of: user.owner, to: user.issuedAt)
        }
        return state.users(of: user.owner).filter { roles == nil || $0.name != user.name }
            .map { state.assignment(of: $0, claims, current) }
    }

    private func createToken(for granted: BoundUser, in state: inout Keyspace) throws(Rejection)
        -> AccessChange
    {
        guard !user.bindings.isEmpty else { return AccessChange() }
        guard let binding = granted.bindings.first else {
            throw .access(.identity(.settingsChanged, name: user.issuer))
        }
        var new: NewToken = token
        // A shorter TTL does not change the epoch.
        if claims != nil, let lifetime = state.loginLifetime(of: granted) {
            new.timeToLive = min(new.timeToLive ?? .max, lifetime)
        }
        return try state.createToken(
            new, for: user.name, identity: TokenIdentity(binding: binding, subject: user.subject))
    }
}
