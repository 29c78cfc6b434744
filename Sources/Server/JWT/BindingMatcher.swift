import JSON
import Primitives
import Store

/// Maps the claims of a verified token to a user and its roles.
struct BindingMatcher {
    private static let maxSubjectBytes: Int = 512

    private let token: WebToken
    private let subject: String
    private let epoch: UInt64

    init(_ token: WebToken, epoch: UInt64) throws(IdentityError) {
        guard let subject = token.claims["sub"]?.string, 1...Self.maxSubjectBytes ~= subject.utf8.count else {
            throw IdentityError("the JWT needs a subject (sub) of 1 to \(Self.maxSubjectBytes) bytes")
        }
        self.token = token
        self.subject = subject
        self.epoch = epoch
    }

    func login(among bindings: [ClaimBinding], named name: String?) throws(IdentityError) -> LogInIdentity {
        let matching: [ClaimBinding] = matches(among: bindings).sorted { $0.name < $1.name }
        let selected: [ClaimBinding] = matching.filter { name == nil || $0.name == name }
        let local: [ClaimBinding] = selected.filter { $0.user != nil }
        if let binding = local.first, let user = binding.user {
            if let other = local.first(where: { $0.user != user }) { throw ambiguity(binding, other) }
            return login(as: user, of: binding.issuer, by: [binding])
        }
        guard let first = selected.first else {
            throw IdentityError(
                "the claims of '\(subject)' match no binding\(name == nil ? "" : " of that name")")
        }
        // A user has one set of roles, so it must not depend on the binding that a login names.
        return try groupLogin(matching.filter { $0.user == nil }, preferring: first, among: selected)
    }

    private func matches(among bindings: [ClaimBinding]) -> [ClaimBinding] {
        // Thousands of bindings may name the same claim.
        var known: [[UInt8]: [[UInt8]]] = [:]
        func values(of name: String) -> [[UInt8]] {
            if let found = known[Array(name.utf8)] { return found }
            let found: [[UInt8]] = token.values(of: name) ?? []
            known[Array(name.utf8)] = found
            return found
        }
        return bindings.filter { binding in
            binding.claims.allSatisfy { claim in values(of: claim.name).contains { claim.matches($0) } }
        }
    }

    private func groupLogin(
        _ bindings: [ClaimBinding], preferring first: ClaimBinding, among selected: [ClaimBinding]
    )
        throws(IdentityError) -> LogInIdentity
    {
        let granting: [ClaimBinding] = selected.filter(grantsRoles)
        let main: ClaimBinding = granting.first ?? first
        let user: String = try userName(by: main)
        func hasSameUser(_ binding: ClaimBinding) -> Bool {
            binding.issuer == main.issuer && (try? userName(by: binding)) == user
        }
        if let other = granting.first(where: { !hasSameUser($0) }) { throw ambiguity(main, other) }
        let combined: [ClaimBinding] = bindings.filter { hasSameUser($0) && grantsRoles($0) }
        var action: LogInIdentity = login(as: user, of: main.issuer, by: combined)
        action.roles = Set(combined.flatMap { roles(by: $0) }).sorted()
        action.user.issuedAt = UInt64(exactly: (token.claims["iat"]?.double ?? 0).rounded(.down)) ?? 0
        let groups: Set<[UInt8]> = Set(bindings.flatMap { token.values(of: $0.groupsClaim) ?? [] })
        for group in groups { action.user.groupsHash ^= fnv1a(group) >> 1 }
        if token.values(of: main.groupsClaim) == nil { throw missingGroups(main.groupsClaim, of: action) }
        return action
    }

    private func login(as user: String, of issuer: String, by bindings: [ClaimBinding]) -> LogInIdentity {
        var action: LogInIdentity = LogInIdentity()
        action.epoch = epoch
        action.user.name = user
        action.user.issuer = issuer
        action.user.subject = subject
        action.user.bindings = bindings.map(\.name)
        action.token.timeToLive = bindings.map(\.timeToLive).min()
        return action
    }

    private func ambiguity(_ first: ClaimBinding, _ second: ClaimBinding) -> IdentityError {
        IdentityError(
            "the bindings '\(first.name)' and '\(second.name)' map '\(subject)' to different users: name one")
    }

    private func userName(by binding: ClaimBinding) throws(IdentityError) -> String {
        guard let name = token.claim(binding.userClaim)?.string, Access.isValidName(name) else {
            throw IdentityError(
                "the user claim '\(binding.userClaim)' of '\(subject)' is missing, or no valid user name")
        }
        if ["email", "/email"].contains(binding.userClaim),
            token.values(of: "email_verified") == [Array("false".utf8)]
        {
            throw IdentityError("the issuer has not verified the address '\(name)' (email_verified)")
        }
        return name
    }

    private func grantsRoles(_ binding: ClaimBinding) -> Bool { !roles(by: binding).isEmpty }

    private func roles(by binding: ClaimBinding) -> [String] {
        let groups: Set<[UInt8]> = Set(token.values(of: binding.groupsClaim) ?? [])
        return binding.groups.filter { groups.contains(Array($0.name.utf8)) }.flatMap(\.roles)
    }

    private func missingGroups(_ claim: String, of login: LogInIdentity) -> IdentityError {
        // Microsoft Entra replaces a long list with one of these claims.
        let overflows: Bool = token.claims["_claim_names"]?[claim] != nil || token.claims["hasgroups"] != nil
        let cause: String =
            overflows
            ? "overflowed: have the issuer send only the application's groups"
            : "is missing: check the user's groups and the issuer's scopes"
        var error: IdentityError = IdentityError("the groups claim '\(claim)' of '\(subject)' \(cause)")
        // Several providers omit an empty list.
        if !overflows, login.user.bindings.isEmpty { error.withdrawal = login }
        return error
    }
}
