import JSON
import Primitives
import Store

/// Maps the claims of a verified token to a user and its roles.
struct BindingMatcher {
    private let token: WebToken
    private let subject: String
    private let epoch: UInt64

    init(_ token: WebToken, epoch: UInt64) throws(IdentityError) {
        let limit: Int = BoundUser.maxSubjectBytes
        guard let subject = token.claims["sub"]?.string, 1...limit ~= subject.utf8.count else {
            throw IdentityError("the JWT needs a subject (sub) of 1 to \(limit) bytes")
        }
        self.token = token
        self.subject = subject
        self.epoch = epoch
    }

    func login(among bindings: [ClaimBinding], named name: String?) throws(IdentityError) -> LogInIdentity {
        let claims: SubjectClaims = token.storedClaims(for: bindings)
        let matching: [ClaimBinding] = bindings.filter { $0.matches(claims) }.sorted { $0.name < $1.name }
        do throws(IdentityError) {
            var login: LogInIdentity = try login(among: matching, named: name, claims)
            login.claims = claims
            return login
        } catch {
            // Even a refused JWT shows which roles its subject still has, unless its groups are incomplete.
            var refusal: IdentityError = error
            let mapping: [ClaimBinding] = bindings.filter { $0.user == nil }
            if let issuer = mapping.map(\.issuer).min(), !mapping.contains(where: overflows) {
                refusal.withdrawal = error.withdrawal ?? login(as: "", of: issuer, by: [])
                refusal.withdrawal?.claims = claims
            }
            throw refusal
        }
    }

    private func login(among matching: [ClaimBinding], named name: String?, _ claims: SubjectClaims)
        throws(IdentityError) -> LogInIdentity
    {
        var mapper: RoleMapper = RoleMapper()
        let grants: [RoleMapper.Match] = mapper.matches(claims, among: matching)
        let selected: [ClaimBinding] = matching.filter { name == nil || $0.name == name }
        let granting: [ClaimBinding] = grants.map(\.binding).filter { name == nil || $0.name == name }
        let local: [ClaimBinding] = selected.filter { $0.user != nil }
        if let binding = local.first, let user = binding.user {
            if let other = (local + granting).first(where: { $0.user != user }) {
                throw ambiguity(binding, other)
            }
            return login(as: user, of: binding.issuer, by: [binding])
        }
        guard let main = granting.first ?? selected.first else {
            throw IdentityError(
                "the claims of '\(subject)' match no binding\(name == nil ? "" : " of that name")")
        }
        let user: String = try userName(by: main)
        func hasSameUser(_ binding: ClaimBinding) -> Bool {
            binding.issuer == main.issuer && (try? userName(by: binding)) == user
        }
        if let other = granting.first(where: { !hasSameUser($0) }) { throw ambiguity(main, other) }
        // A user has one set of roles, so it must not depend on the binding that a login names.
        let combined: [RoleMapper.Match] = grants.filter { hasSameUser($0.binding) }
        var action: LogInIdentity = login(as: user, of: main.issuer, by: combined.map(\.binding))
        action.roles = combined.roles.sorted()
        let groupsClaims: [String] = matching.filter { $0.user == nil }.map(\.groupsClaim)
        for group in Set(groupsClaims.flatMap { token.values(of: $0) ?? [] }) {
            action.user.groupsHash ^= fnv1a(group) >> 1
        }
        if token.values(of: main.groupsClaim) == nil { throw missingGroups(main, of: action) }
        return action
    }

    private func login(as user: String, of issuer: String, by bindings: [ClaimBinding]) -> LogInIdentity {
        var action: LogInIdentity = LogInIdentity()
        action.epoch = epoch
        action.user.name = user
        action.user.issuer = issuer
        action.user.subject = subject
        action.user.bindings = bindings.map(\.name)
        action.user.issuedAt = UInt64(exactly: (token.claims["iat"]?.double ?? 0).rounded(.down)) ?? 0
        action.token.timeToLive = bindings.map(\.timeToLive).min()
        return action
    }

    private func ambiguity(_ first: ClaimBinding, _ second: ClaimBinding) -> IdentityError {
        IdentityError(
            "the bindings '\(first.name)' and '\(second.name)' map '\(subject)' to different users: "
                + "name one, or narrow the other")
    }

    private func userName(by binding: ClaimBinding) throws(IdentityError) -> String {
        guard let name = token.claim(binding.userClaim)?.string, Access.isValidUserName(name) else {
            throw IdentityError(
                "the user claim '\(binding.userClaim)' of '\(subject)' is missing, or no valid user name, "
                    + "which \(Access.userNameRule)")
        }
        if ["email", "/email"].contains(binding.userClaim),
            token.values(of: "email_verified") == [Array("false".utf8)]
        {
            throw IdentityError("the issuer has not verified the address '\(name)' (email_verified)")
        }
        return name
    }

    /// Microsoft Entra replaces a long list with one of these claims.
    private func overflows(_ binding: ClaimBinding) -> Bool {
        (token.claims["_claim_names"]?[binding.groupsClaim] != nil || token.claims["hasgroups"] != nil)
            && token.values(of: binding.groupsClaim) == nil
    }

    private func missingGroups(_ binding: ClaimBinding, of login: LogInIdentity) -> IdentityError {
        let cause: String =
            overflows(binding)
            ? "overflowed: have the issuer send only the application's groups"
            : "is missing: check the user's groups and the issuer's scopes"
        var error: IdentityError = IdentityError(
            "the groups claim '\(binding.groupsClaim)' of '\(subject)' \(cause)")
        // Several providers omit an empty list.
        if !overflows(binding), login.user.bindings.isEmpty { error.withdrawal = login }
        return error
    }
}
