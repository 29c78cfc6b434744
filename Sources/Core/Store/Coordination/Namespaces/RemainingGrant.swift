/// A role's grant or a token's scope that names a deleted namespace.
package struct RemainingGrant: FieldCodable, Equatable {
    fileprivate static let maxCount: Int = 1_000

    package var isToken: Bool = false
    /// The role's name or the token's ID.
    package var holder: String = ""
    package var resource: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&isToken)
        try f.hidden(&holder)
        try f.hidden(&resource)
    }
}

extension Access {
    /// Returns the grants of roles, and then of tokens, in the same order on all replicas.
    func grants(naming namespace: String) -> [RemainingGrant] {
        var found: [RemainingGrant] = []
        func add(_ grant: Grant?, of holder: String, isToken: Bool) {
            guard let grant, grant.namespace == namespace, found.count < RemainingGrant.maxCount else {
                return
            }
            found.append(
                RemainingGrant {
                    $0.isToken = isToken
                    $0.holder = holder
                    $0.resource = grant.resource
                })
        }
        for role in roles.values.sorted(by: { $0.name < $1.name }) {
            for grant in role.grants { add(grant, of: role.name, isToken: false) }
        }
        for token in tokens.values.filter({ $0.scope != nil }).sorted(by: { $0.id < $1.id }) {
            add(token.scope, of: token.id, isToken: true)
        }
        return found
    }
}
