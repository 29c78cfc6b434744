import JSON
import Store

/// Maps the claims of a verified token to a user and its roles.
struct BindingMatcher {
    private static let maxSubjectBytes: Int = 512

    private let token: WebToken
    private let subject: String

    init(_ token: WebToken) throws(IdentityError) {
        guard let subject = token.claims["sub"]?.string, 1...Self.maxSubjectBytes ~= subject.utf8.count else {
            throw IdentityError("the JWT needs a subject (sub) of 1 to \(Self.maxSubjectBytes) bytes")
        }
        self.token = token
        self.subject = subject
    }

    func login(among bindings: [ClaimBinding], named name: String?) throws(IdentityError) -> LogInIdentity {
        let matching: [ClaimBinding] = bindings.filter(matches).sorted { $0.name < $1.name }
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

    private func matches(_ binding: ClaimBinding) -> Bool {
        binding.claims.allSatisfy { claim in
            (token.values(of: claim.name) ?? []).contains { claim.matches($0) }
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
        var all: Set<String> = []
        for binding in [main] + combined { all.formUnion(try roles(by: binding)) }
        var action: LogInIdentity = login(as: user, of: main.issuer, by: combined)
        action.roles = all.sorted()
        return action
    }

    private func login(as user: String, of issuer: String, by bindings: [ClaimBinding]) -> LogInIdentity {
        var action: LogInIdentity = LogInIdentity()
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

    private func grantsRoles(_ binding: ClaimBinding) -> Bool { (try? roles(by: binding))?.isEmpty == false }

    private func roles(by binding: ClaimBinding) throws(IdentityError) -> [String] {
        let claim: String = binding.groupsClaim
        guard let values = token.values(of: claim) else {
            // Microsoft Entra replaces a long list with one of these claims.
            let overflows: Bool =
                token.claims["_claim_names"]?[claim] != nil || token.claims["hasgroups"] != nil
            let cause: String =
                overflows
                ? "overflowed: have the issuer send only the application's groups"
                : "is missing: check the issuer's scopes"
            throw IdentityError("the groups claim '\(claim)' of '\(subject)' \(cause)")
        }
        let groups: Set<[UInt8]> = Set(values)
        return binding.groups.filter { groups.contains(Array($0.name.utf8)) }.flatMap(\.roles)
    }
}
