// The roles of an issuer's user follow from its subject's newest claims and the current bindings. They are
// recomputed whenever either changes, so requests and namespaces read them like those of a local user.

import Primitives

struct RoleAssignment {
    /// Its `bindings` are those that grant the roles.
    var user: BoundUser
    var roles: [String]
}

extension RoleAssignment {
    init(revoking user: BoundUser) {
        self.init(user: user, roles: [])
        self.user.bindings = []
    }
}

extension Keyspace {
    /// `matches` are the bindings that grant roles for `claims`.
    func assignment(of user: BoundUser, _ claims: SubjectClaims, _ matches: [RoleMapper.Match])
        -> RoleAssignment
    {
        var granting: [RoleMapper.Match] = matches.filter {
            claims[$0.binding.userClaim] == [Array(user.name.utf8)]
        }
        var roles: Set<String> = granting.roles
        // A former name keeps its roles while the subject may do all that they allow. It gains none, because
        // the jobs of one pipeline can share a subject.
        if granting.isEmpty, let held = access.users[user.name]?.roles, !held.isEmpty,
            matches.roles.isSuperset(of: held), !matches.roles.subtracting(held).contains(where: hasDenial)
        {
            granting = matches
            roles = Set(held)
        }
        var result: RoleAssignment = RoleAssignment(
            user: user, roles: roles.filter { access.role($0) != nil }.sorted())
        result.user.bindings = granting.map(\.binding.name)
        return result
    }

    private func hasDenial(_ role: String) -> Bool {
        access.role(role)?.grants.contains(where: \.isDenial) == true
    }

    func losesRole(_ assignment: RoleAssignment) -> Bool {
        access.users[assignment.user.name]?.roles.allSatisfy(assignment.roles.contains) == false
    }

    /// The caller records the change of access.
    mutating func assign(_ assignment: RoleAssignment) {
        let name: String = assignment.user.name
        if rules.tracksSubjects, losesRole(assignment) {
            // Tokens that the user has created for others would keep what it has lost.
            let derived: [String] = access.tokens.ids(of: name).flatMap { access.tokens.children(of: $0) }
            revokeTokens(derived.filter { access.tokens[$0]?.user != name })
        }
        if access.users[name]?.roles != assignment.roles { setUser(name) { $0.roles = assignment.roles } }
        set(assignment.user)
    }

    /// A role that an administrator set would last only until the next login or change of a binding.
    func checkRolesMayChange(of user: String) throws(Rejection) {
        guard rules.tracksSubjects, access.isFromIssuer(user) else { return }
        throw .access(.identity(.rolesFollowBindings, name: user))
    }
}

// MARK: - Changes of bindings

extension Keyspace {
    /// Updates users and logins after `new`, or nothing, has replaced the bindings `old`.
    mutating func updateLogins(replacing old: [ClaimBinding], with new: ClaimBinding?) {
        let mapping: [ClaimBinding] = old.filter { $0.user == nil }
        if !mapping.isEmpty || new.map({ $0.user == nil }) == true {
            updateBoundUsers(replacing: mapping, with: new)
        }
        let local: [String: ClaimBinding] = Dictionary(
            old.filter { $0.user != nil }.map { ($0.name, $0) }
        ) { first, _ in first }
        guard !local.isEmpty else { return }
        for token in access.tokens.values.sorted(by: { $0.id < $1.id }) {
            guard let identity = token.identity, let before = local[identity.binding] else { continue }
            if let new, new.admits(identity.subject, since: before) {
                shorten(token.id, to: WallTime(milliseconds: token.createdAt.milliseconds + new.timeToLive))
            } else {
                revokeTokens([token.id])
            }
        }
    }

    private mutating func updateBoundUsers(replacing old: [ClaimBinding], with new: ClaimBinding?) {
        let replaced: Set<String> = Set(old.map(\.name))
        let withdrawn: Set<String>? = old.first.flatMap { new?.withdrawnRoles(since: $0) }
        var mapper: RoleMapper = RoleMapper()
        for user in boundUsers {
            let wasGranted: Bool = !replaced.isDisjoint(with: user.bindings)
            guard wasGranted || user.issuer == new?.issuer else { continue }
            let held: [String] = access.users[user.name]?.roles ?? []
            var result: RoleAssignment = RoleAssignment(user: user, roles: held)
            if let claims = record(of: user.owner)?.claims {
                // No other binding can have begun to match.
                let names: Set<String> = Set(user.bindings + (new.map { [$0.name] } ?? []))
                let candidates: [ClaimBinding] = names.compactMap { access.identities.bindings[$0] }
                    .filter { $0.issuer == user.issuer }
                result = assignment(of: user, claims, mapper.matches(claims, among: candidates))
            } else if wasGranted, withdrawn?.isDisjoint(with: held) != true {
                result = RoleAssignment(revoking: user)
            }
            let isChanged: Bool = result.roles != held || result.user.bindings != user.bindings
            if isChanged { assign(result) }
            if isChanged || wasGranted { updateTokens(of: result.user) }
        }
    }

    /// Returns the shortest TTL of the user's bindings; nil if it has none.
    func loginLifetime(of user: BoundUser) -> Int64? {
        user.bindings.compactMap { access.identities.bindings[$0]?.timeToLive }.min()
    }

    private mutating func updateTokens(of user: BoundUser) {
        let ids: [String] = access.tokens.ids(of: user.name)
        guard let lifetime = loginLifetime(of: user), let binding = user.bindings.first else {
            return revokeTokens(ids)
        }
        for id in ids {
            guard var token = access.tokens[id], let identity = token.identity else { continue }
            if !user.bindings.contains(identity.binding) {
                token.identity = TokenIdentity(binding: binding, subject: identity.subject)
                set(token)
            }
            shorten(id, to: WallTime(milliseconds: token.createdAt.milliseconds + lifetime))
        }
    }

    /// Makes a token, and those derived from it, expire by `end`.
    private mutating func shorten(_ id: String, to end: WallTime) {
        guard end > lastTime else { return revokeTokens([id]) }
        var pending: [String] = [id]
        while let next = pending.popLast() {
            guard var token = access.tokens[next], token.expiresAt.map({ end < $0 }) ?? true else { continue }
            token.expiresAt = end
            set(token)
            pending += access.tokens.children(of: next)
        }
    }
}
