// A restored state keeps the roles, grants, bindings and issuers only as far as a later state still has them.
// It gains none, because a wrong grant may be the reason for the restore.

import Primitives

extension Keyspace {
    /// Repeats what was withdrawn between `earlier` and `later`. Returns whether anything has changed.
    mutating func keepWithdrawals(of later: Keyspace, since earlier: Access) -> Bool {
        let before: Access = access
        narrowIssuers(to: later.access, since: earlier)
        narrowBindings(to: later.access, since: earlier)
        narrowUsers(to: later, since: earlier)
        narrowRoles(to: later.access, since: earlier)
        return access.roles != before.roles || access.users != before.users
            || access.identities.issuers != before.identities.issuers
            || access.identities.bindings != before.identities.bindings
    }

    private mutating func narrowIssuers(to later: Access, since earlier: Access) {
        for (name, old) in earlier.identities.issuers.sorted(by: { $0.key < $1.key })
        where access.identities.issuers[name] != nil {
            guard let new = later.identities.issuers[name] else {
                removeIssuer(name)
                continue
            }
            guard !new.covers(old) else { continue }
            removeMetadata(of: name)
            access.identities.issuers[name] = new
            coordination.set(RowKey(.issuer, name), new)
            advanceIdentityEpoch()
        }
    }

    private mutating func narrowBindings(to later: Access, since earlier: Access) {
        for (name, old) in earlier.identities.bindings.sorted(by: { $0.key < $1.key }) {
            guard let own = access.identities.bindings[name] else { continue }
            guard var new = later.identities.bindings[name], new.issuer == own.issuer, new.user == own.user
            else {
                removeBindings([name])
                continue
            }
            guard new.withdrawnRoles(since: old)?.isEmpty != true else { continue }
            for index in new.groups.indices {
                let group: String = new.groups[index].name
                let held: [String] = own.groups.filter { $0.name.hasSameBytes(as: group) }.flatMap(\.roles)
                new.groups[index].roles.removeAll { !held.contains($0) }
            }
            new.groups.removeAll { $0.roles.isEmpty }
            access.identities.bindings[name] = new
            coordination.set(RowKey(.binding, name), new)
            advanceIdentityEpoch()
            if rules.tracksSubjects { updateLogins(replacing: [own], with: new) }
        }
    }

    private mutating func narrowUsers(to later: Keyspace, since earlier: Access) {
        for (name, old) in earlier.users.sorted(by: { $0.key < $1.key }) {
            guard let own = access.users[name], own.createdAt == old.createdAt,
                let new = later.access.users[name]
            else { continue }
            var roles: [String] = own.roles.filter { new.roles.contains($0) || !old.roles.contains($0) }
            // A role with a denial also takes access away.
            for added in new.roles where !old.roles.contains(added) && !roles.contains(added) {
                guard var role = later.access.roles[added], role.grants.contains(where: \.isDenial) else {
                    continue
                }
                role.grants.removeAll { !$0.isDenial }
                if access.roles[added] == nil { set(role) }
                roles.append(added)
            }
            guard roles != own.roles else { continue }
            setUser(name) { $0.roles = roles }
            // The next change of a binding would derive the roles from the old claims again.
            guard let subject = boundUser(name)?.owner, var record = record(of: subject) else { continue }
            record.claims = later.record(of: subject)?.claims
            set(record, of: subject)
        }
    }

    private mutating func narrowRoles(to later: Access, since earlier: Access) {
        for (name, old) in earlier.roles.sorted(by: { $0.key < $1.key }) {
            guard var role = access.roles[name] else { continue }
            guard let new = later.roles[name] else {
                for user in access.users.values where user.roles.contains(name) {
                    setUser(user.name) { $0.roles.removeAll { $0 == name } }
                }
                deleteRole(role)
                continue
            }
            // The deletion of a namespace withdraws nothing, and may be what the restore undoes.
            let remaining: [Grant] = new.grants + (later.suspendedGrants[name] ?? [])
            func narrowed(_ grants: [Grant]) -> [Grant] {
                let known: [Grant] = old.grants + (earlier.suspendedGrants[name] ?? [])
                return grants.flatMap { grant -> [Grant] in
                    guard !grant.isDenial, known.contains(grant) else { return [grant] }
                    let parts: [Grant] = remaining.compactMap(grant.intersection)
                    return parts.contains(grant) ? [grant] : parts
                }
            }
            role.grants = narrowed(role.grants)
            role.grants += new.grants.filter {
                $0.isDenial && !old.grants.contains($0) && !role.grants.contains($0)
            }
            if role != access.roles[name] { set(role) }
            if let suspended = access.suspendedGrants[name] {
                setSuspendedGrants(narrowed(suspended), of: name)
            }
        }
    }
}

extension Grant {
    /// Returns a grant that allows only what both do; nil if they have nothing in common.
    fileprivate func intersection(with other: Grant) -> Grant? {
        guard !other.isDenial, namespace == other.namespace,
            kind == nil || other.kind == nil || kind == other.kind
        else { return nil }
        let common: PermissionSet = permissions.withImplied.intersection(other.permissions.withImplied)
        let range: KeyRange = names.intersection(with: other.names)
        guard !common.isEmpty, range.end.map(range.start.lexicographicallyPrecedes) ?? true else {
            return nil
        }
        let shown: PermissionSet =
            [permissions, other.permissions].first { $0.withImplied == common } ?? common
        let sharedKind: ResourceKind? = kind ?? other.kind
        if shown == permissions, sharedKind == kind, range == names { return self }
        let pattern: Grant? = [self, other].first { $0.names == range }
        // Only ranges of keys can overlap in part.
        guard let pattern, sharedKind != .kv || range.isSingleKey || pattern.isPrefix else {
            return Grant(shown, toKeys: range).moved(to: namespace)
        }
        return Grant(shown, to: sharedKind, name: pattern.name, isPrefix: pattern.isPrefix).moved(
            to: namespace)
    }
}
