// Parses the settings of issuers and bindings.

import Admission
import JSON
import Store

extension AuthRequestBody {
    static let issuerMembers: [String] = [
        "url", "audience", "aliases", "keys", "ca", "client_id", "client_secret", "scopes",
    ]
    static let bindingMembers: [String] = [
        "issuer", "claims", "ttl", "user", "user_claim", "groups_claim", "groups",
    ]
    private static let maxTextBytes: Int = 1_024
    private static let maxListed: Int = 32
    private static let maxGroups: Int = 1_000
    private static let maxDocumentBytes: Int = 64 << 10
    private static let maxLoginHours: Int64 = 24
    private static let defaultLoginMilliseconds: Int64 = 3_600_000

    func issuer(named name: String) throws(Problem) -> Issuer {
        var issuer: Issuer = Issuer()
        issuer.name = name
        issuer.url = try required("url")
        if trustDomain(ofSPIFFEID: issuer.url) == issuer.url {
            guard json["keys"] != nil, json["client_id"] == nil else {
                throw Problem.invalid(
                    "url", "is a SPIFFE trust domain, which needs keys and has no client_id")
            }
        } else if IssuerURL(issuer.url) == nil || issuer.url.contains("?") {
            throw Problem.invalid("url", "\(IssuerURL.rule), without a user, query or fragment")
        }
        issuer.audience = try required("audience")
        issuer.aliases = try texts("aliases")
        issuer.keys = try text("keys")
        if let keys = issuer.keys {
            do throws(IdentityError) { issuer.keyDigests = try KeySet(validating: keys).digests } catch {
                throw Problem.invalid("keys", error.reason)
            }
        }
        issuer.authorities = try optional("ca", maxBytes: Self.maxDocumentBytes)
        if let authorities = issuer.authorities, pemBlocks(labelled: "CERTIFICATE", in: authorities) == nil {
            throw Problem.invalid("ca", "must be PEM with only CERTIFICATE blocks")
        }
        issuer.clientID = try optional("client_id")
        issuer.scopes = try texts("scopes")
        guard issuer.scopes.isEmpty || issuer.clientID != nil else {
            throw Problem.invalid("scopes", "need a client_id")
        }
        issuer.clientSecret = try clientSecret()
        return issuer
    }

    /// As for a password, `false` removes it.
    private func clientSecret() throws(Problem) -> Redacted? {
        if json["client_secret"]?.bool == false { return Redacted([]) }
        guard let text = try optional("client_secret") else { return nil }
        guard json["client_id"] != nil else { throw Problem.invalid("client_secret", "needs a client_id") }
        guard text.utf8.allSatisfy({ (32...126).contains($0) }) else {
            throw Problem.invalid("client_secret", "must be one line of printable ASCII")
        }
        return Redacted(Array(text.utf8))
    }

    func binding(named name: String) throws(Problem) -> ClaimBinding {
        guard json.serialized().count <= Self.maxDocumentBytes else {
            throw Problem.invalid("", "must be at most \(Self.maxDocumentBytes) bytes")
        }
        var binding: ClaimBinding = ClaimBinding()
        binding.name = name
        binding.issuer = try self.name("issuer", or: required("issuer"))
        binding.timeToLive = try ttl(maxHours: Self.maxLoginHours) ?? Self.defaultLoginMilliseconds
        binding.claims = try claims()
        binding.groups = try groups()
        let userClaim: String? = try optional("user_claim")
        let groupsClaim: String? = try optional("groups_claim")
        let isRestricted: Bool = binding.claims.contains(where: Self.restrictsSubjects)
        if let user = try userName() {
            binding.user = user
            guard userClaim == nil, groupsClaim == nil, binding.groups.isEmpty else {
                throw Problem.invalid("user", "excludes user_claim, groups_claim and groups")
            }
            guard isRestricted else {
                throw Problem.invalid(
                    "claims",
                    "must restrict at least one claim, such as sub: these admit all of the issuer's JWTs")
            }
            return binding
        }
        guard let userClaim else { throw Problem.invalid("user", "or user_claim is required") }
        guard !binding.groups.isEmpty else {
            throw Problem.invalid("groups", "must map at least one group to roles")
        }
        binding.userClaim = userClaim
        binding.groupsClaim = groupsClaim ?? "groups"
        guard isRestricted || !Self.isCommon(claim: binding.groupsClaim) else {
            throw Problem.invalid(
                "groups_claim", "is the same in all of the issuer's JWTs: also restrict a claim")
        }
        return binding
    }

    /// Whether a claim describes the JWT and not its subject. A client chooses its own audience.
    private static func isCommon(claim: String) -> Bool {
        let name: Substring? = claim.hasPrefix("/") ? claim.split(separator: "/").first : claim[...]
        return ["aud", "iss", "exp", "iat", "nbf", "jti", "typ", "ver", "email_verified"].contains(name ?? "")
    }

    private static func restrictsSubjects(_ claim: ClaimBinding.Claim) -> Bool {
        guard claim.pattern != "*", !isCommon(claim: claim.name) else { return false }
        // Every subject of GitHub, GitLab, Kubernetes or SPIFFE begins with one of these.
        let schemes: [String] = ["repo:", "project_path:", "system:serviceaccount:", "spiffe://"]
        return SubjectClaims.canonicalName(claim.name) != "sub" || !claim.pattern.hasSuffix("*")
            || !schemes.contains { claim.matches($0.utf8) }
    }

    func required(_ name: String, maxBytes: Int = maxTextBytes) throws(Problem) -> String {
        guard let value = try optional(name, maxBytes: maxBytes) else {
            throw Problem.invalid(name, "is required")
        }
        return value
    }

    private func optional(_ name: String, maxBytes: Int = maxTextBytes) throws(Problem) -> String? {
        guard let value = json[name] else { return nil }
        return try Self.text(of: value, at: name, maxBytes: maxBytes)
    }

    private static func text(of value: JSONValue, at path: String, maxBytes: Int = maxTextBytes)
        throws(Problem) -> String
    {
        guard let text = value.string, !text.isEmpty else {
            throw Problem.invalid(path, "must be a non-empty string")
        }
        guard text.utf8.count <= maxBytes else {
            throw Problem.invalid(path, "must be at most \(maxBytes) bytes")
        }
        return text
    }

    private func texts(_ name: String) throws(Problem) -> [String] {
        guard let value = json[name] else { return [] }
        guard let elements = value.elements, elements.count <= Self.maxListed else {
            throw Problem.invalid(name, "must be a list of at most \(Self.maxListed) strings")
        }
        return try elements.indices.map { index throws(Problem) in
            try Self.text(of: elements[index], at: "\(name)[\(index)]")
        }
    }

    /// The members are sorted, so that their order does not change the ETag.
    private func members(_ name: String, limit: Int) throws(Problem) -> [JSONValue.Member] {
        guard let value = json[name] else { return [] }
        guard let members = value.members, members.count <= limit, members.allSatisfy({ !$0.name.isEmpty })
        else {
            throw Problem.invalid(name, "must be an object of at most \(limit) members with non-empty names")
        }
        return members.sorted { $0.name < $1.name }
    }

    private func claims() throws(Problem) -> [ClaimBinding.Claim] {
        try members("claims", limit: Self.maxListed).map { member throws(Problem) in
            let path: String = "claims.\(readable(member.name.utf8))"
            var claim: ClaimBinding.Claim = ClaimBinding.Claim()
            claim.name = member.name
            claim.pattern = try Self.text(of: member.value, at: path)
            guard !claim.pattern.dropLast().contains("*") else {
                throw Problem.invalid(path, "may have * only at its end")
            }
            return claim
        }
    }

    private func groups() throws(Problem) -> [ClaimBinding.Group] {
        try members("groups", limit: Self.maxGroups).map { member throws(Problem) in
            var group: ClaimBinding.Group = ClaimBinding.Group()
            group.name = member.name
            group.roles = member.value.elements?.map { $0.string ?? "" } ?? []
            guard !group.roles.isEmpty, group.roles.allSatisfy(Access.isValidName) else {
                throw Problem.invalid("groups.\(readable(member.name.utf8))", "must be a list of role names")
            }
            return group
        }
    }
}
