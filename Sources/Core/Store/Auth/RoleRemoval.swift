import Primitives

// Tokens and bindings refer to roles by name, and a later role of that name must not apply to them.

extension Keyspace {
    /// Throws if a binding gives the role to a group.
    func requireNoBinding(toRole role: String) throws(Rejection) {
        guard rules.forgetsRemovedNames else { return }
        let names: [String] = access.identities.bindings.values
            .filter { binding in binding.groups.contains { $0.roles.contains(role) } }.map(\.name)
        if let name = names.min() { throw .access(.roleInBinding(role, binding: name)) }
    }

    /// Removes a role, also from the tokens that have selected it. The caller records the change of access.
    mutating func deleteRole(_ role: AccessRole) {
        removeRole(role.name)
        guard rules.forgetsRemovedNames else { return }
        // An administrator's token has the roles that it selects, and must not be left without their denials.
        if role.grants.contains(where: \.isDenial) {
            let selecting: [AccessToken] = access.tokens.explicit.values.filter {
                $0.roles?.contains(role.name) == true && access.users[$0.user]?.isAdministrator == true
            }
            revokeTokens(selecting.map(\.id).sorted())
        }
        removeMissingRoles()
    }

    /// Removes the roles that do not exist from tokens and bindings. Returns whether there were any.
    @discardableResult mutating func removeMissingRoles() -> Bool {
        let before: Access = access
        func isMissing(_ role: String) -> Bool { before.role(role) == nil }
        var hasChanged: Bool = false
        for var token in before.tokens.explicit.values where token.roles?.contains(where: isMissing) == true {
            token.roles?.removeAll(where: isMissing)
            set(token)
            hasChanged = true
        }
        for var binding in before.identities.bindings.values
        where binding.groups.contains(where: { $0.roles.contains(where: isMissing) }) {
            for index in binding.groups.indices { binding.groups[index].roles.removeAll(where: isMissing) }
            binding.groups.removeAll { $0.roles.isEmpty }
            access.identities.bindings[binding.name] = binding
            coordination.set(RowKey(.binding, binding.name), binding)
            hasChanged = true
        }
        return hasChanged
    }
}
