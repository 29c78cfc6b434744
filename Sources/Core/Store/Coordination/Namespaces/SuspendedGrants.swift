import Primitives

// Grants name a namespace, and must not apply to a later one of that name. A deletion therefore takes them
// out of their roles, and sets them aside in case the namespace is restored. Denials stay, because they can
// only narrow access.

extension Limits {
    /// The number of deleted namespaces whose names are remembered. After that, every name counts as used.
    static let deletedNamespaces: Int = 10_000
}

extension Keyspace {
    var deletedNamespaces: [String] {
        coordination.keys(RowKey(.deletedNamespace)).map {
            String(decoding: $0.bytes.dropFirst().dropLast(), as: UTF8.self)
        }
    }

    /// Once it is true, it stays so.
    var hasForgottenNamespaces: Bool {
        rules.forgetsRemovedNames && coordination.count(RowKey(.deletedNamespace)) >= Limits.deletedNamespaces
    }

    mutating func setSuspendedGrants(_ grants: [Grant], of role: String) {
        access.suspendedGrants[role] = grants.isEmpty ? nil : grants
        if grants.isEmpty {
            coordination.remove(RowKey(.suspendedGrants, role))
        } else {
            coordination.set(RowKey(.suspendedGrants, role), grants)
        }
    }

    /// Sets aside the grants on a deleted namespace, and marks the tokens that are restricted to it.
    mutating func suspendGrants(on namespace: String) {
        guard rules.forgetsRemovedNames else { return }
        func opens(_ grant: Grant) -> Bool { grant.namespace == namespace && !grant.isDenial }
        let roles: [AccessRole] = access.roles.values.filter { $0.grants.contains(where: opens) }
        for var role in roles {
            let earlier: [Grant] = access.suspendedGrants[role.name] ?? []
            setSuspendedGrants(earlier + role.grants.filter(opens), of: role.name)
            role.grants.removeAll(where: opens)
            set(role)
        }
        for id in tokenIDs(restrictedTo: namespace) { coordination.set(RowKey(.suspendedToken, id)) }
        if !roles.isEmpty { recordAccessChange() }
    }

    /// Whether a job's backup is of the namespace that last had its name, and not of an earlier tenant's.
    func restoresLatestHolderOfName(_ job: RestoreJob) -> Bool {
        guard job.shards.allSatisfy({ Namespace.split($0.sourceName).namespace == job.name }),
            let row = coordination.bytes(RowKey(.deletedNamespace, job.name))
        else { return false }
        // A deletion below level 6 has recorded no time of creation.
        guard !row.isEmpty else { return true }
        let createdAt: WallTime = Coordination.decode(row)
        return job.shards.contains { $0.contents.time >= createdAt }
    }

    /// Returns the suspended grants to their roles if the namespace is the deleted one again. Otherwise it
    /// drops them, and revokes the suspended tokens.
    mutating func settleGrants(on namespace: String, isRestored: Bool) {
        var hasChanged: Bool = false
        for (name, grants) in access.suspendedGrants
        where grants.contains(where: { $0.namespace == namespace }) {
            setSuspendedGrants(grants.filter { $0.namespace != namespace }, of: name)
            guard isRestored, var role = access.roles[name] else { continue }
            role.grants += grants.filter { $0.namespace == namespace }
            set(role)
            hasChanged = true
        }
        for id in tokenIDs(restrictedTo: namespace) {
            guard coordination.remove(RowKey(.suspendedToken, id)), !isRestored else { continue }
            revokeTokens([id])
            hasChanged = true
        }
        if hasChanged { recordAccessChange() }
    }

    private func tokenIDs(restrictedTo namespace: String) -> [String] {
        access.tokens.explicit.values.filter { $0.scope?.namespace == namespace }.map(\.id).sorted()
    }
}
