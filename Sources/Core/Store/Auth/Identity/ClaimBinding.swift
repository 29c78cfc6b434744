/// Decides as which user the tokens of an issuer log in.
package struct ClaimBinding: FieldCodable, Equatable {
    package struct Claim: FieldCodable, Equatable {
        /// A claim's name, or a JSON pointer.
        package var name: String = ""
        /// A value, or a prefix and `*`.
        package var pattern: String = ""

        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&name)
            try f.hidden(&pattern)
        }

        var isPrefix: Bool { pattern.utf8.last == UInt8(ascii: "*") }

        var isSubject: Bool { SubjectClaims.canonicalName(name) == "sub" }

        package func matches(_ value: some Sequence<UInt8>) -> Bool {
            isPrefix ? value.starts(with: pattern.utf8.dropLast()) : value.elementsEqual(pattern.utf8)
        }

        fileprivate func covers(_ old: Claim) -> Bool {
            name.hasSameBytes(as: old.name) && (isPrefix || !old.isPrefix)
                && matches(old.pattern.utf8.dropLast(old.isPrefix ? 1 : 0))
        }
    }

    package struct Group: FieldCodable, Equatable {
        package var name: String = ""
        package var roles: [String] = []

        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&name)
            try f.hidden(&roles)
        }
    }

    package var name: String = ""
    package var issuer: String = ""
    /// All of them must match.
    package var claims: [Claim] = []
    /// In milliseconds.
    package var timeToLive: Int64 = 0
    /// An existing user; nil if the binding creates users from the following fields.
    package var user: String?
    package var userClaim: String = ""
    package var groupsClaim: String = ""
    package var groups: [Group] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&issuer)
        try f.hidden(&claims)
        try f.hidden(&timeToLive)
        try f.hidden(&user)
        try f.hidden(&userClaim)
        try f.hidden(&groupsClaim)
        try f.hidden(&groups)
    }

    package func matches(_ given: SubjectClaims) -> Bool {
        claims.allSatisfy { claim in given[claim.name].contains { claim.matches($0) } }
    }

    /// Whether a subject that has logged in as the local user of `old` could do so with these settings.
    func admits(_ subject: String, since old: ClaimBinding) -> Bool {
        issuer == old.issuer && user == old.user
            && claims.allSatisfy {
                $0.isSubject && $0.matches(subject.utf8) || old.claims.contains(where: $0.covers)
            }
    }

    /// Returns the roles that a group of `old` has lost; nil if these settings may match fewer subjects.
    package func withdrawnRoles(since old: ClaimBinding) -> Set<String>? {
        guard issuer == old.issuer, user == old.user,
            userClaim.hasSameBytes(as: old.userClaim), groupsClaim.hasSameBytes(as: old.groupsClaim),
            claims.allSatisfy({ old.claims.contains(where: $0.covers) })
        else { return nil }
        var roles: [[UInt8]: Set<String>] = [:]
        for group in groups { roles[Array(group.name.utf8)] = Set(group.roles) }
        var withdrawn: Set<String> = []
        for group in old.groups {
            withdrawn.formUnion(Set(group.roles).subtracting(roles[Array(group.name.utf8)] ?? []))
        }
        return withdrawn
    }
}

/// The user as which a verified token logs in. It is stored for each user that a binding has created.
package struct BoundUser: FieldCodable {
    package static let maxSubjectBytes: Int = 512

    package var name: String = ""
    package var issuer: String = ""
    package var subject: String = ""
    /// The bindings that gave the user its roles.
    package var bindings: [String] = []
    /// The newest `iat` of the user's JWTs, and a hash of that JWT's groups.
    package var issuedAt: UInt64 = 0
    package var groupsHash: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&issuer)
        try f.hidden(&subject)
        try f.hidden(&bindings)
        try f.hidden(&issuedAt)
        try f.hidden(&groupsHash)
    }
}

extension Keyspace {
    /// Returns nil for a local user.
    package func boundUser(_ name: String) -> BoundUser? { coordination.value(RowKey(.boundUser, name)) }

    var boundUsers: [BoundUser] { coordination.resources(.boundUser, after: nil, limit: Limits.users) }
}
