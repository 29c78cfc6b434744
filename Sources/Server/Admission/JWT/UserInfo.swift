import JSON
import Store

/// The result of asking an issuer's UserInfo endpoint for further claims (OIDC Core, 5.3).
package enum UserInfo: Sendable {
    /// The issuer has no such endpoint, or has returned no access token.
    case notOffered
    /// A JSON object, or a signed JWT.
    case response([UInt8])
    case failure(reason: String)

    package var failureReason: String? { if case .failure(let reason) = self { reason } else { nil } }

    /// Returns a verified ID token with the claims that it lacks. `verify` checks a signed response.
    func completing(
        _ token: WebToken, for bindings: [ClaimBinding], verify: (WebToken) throws(IdentityError) -> Void
    ) throws(IdentityError) -> WebToken {
        switch self {
        case .notOffered: return token
        case .failure(let reason):
            // Some issuers' access tokens do not fit the endpoint. But an outage must not look like a
            // missing claim, which would take away the user's roles.
            guard bindings.flatMap(\.claimNames).contains(where: { token.claim($0)?.isNull != false }) else {
                return token
            }
            var error: IdentityError = IdentityError(reason)
            error.isOutage = true
            throw error
        case .response(let body):
            let claims: JSONValue = try Self.claims(in: body, verify: verify)
            guard let subject = claims["sub"]?.string,
                token.claims["sub"]?.string?.hasSameBytes(as: subject) == true
            else { throw IdentityError("the UserInfo response's subject (sub) is not that of the ID token") }
            return token.adding(claims)
        }
    }

    private static func claims(in body: [UInt8], verify: (WebToken) throws(IdentityError) -> Void)
        throws(IdentityError) -> JSONValue
    {
        if let json = try? JSONValue(parsing: body), json.members != nil { return json }
        guard let signed = try? WebToken(Array(body.prefix { $0 > UInt8(ascii: " ") })) else {
            throw IdentityError("the UserInfo response is neither a JSON object nor a signed JWT")
        }
        try verify(signed)
        return signed.claims
    }
}

extension ClaimBinding {
    fileprivate var claimNames: [String] {
        claims.map(\.name) + (user == nil ? [userClaim, groupsClaim] : [])
    }
}

extension WebToken {
    /// The token's own claims take precedence, except that either source can call the address unverified.
    fileprivate func adding(_ further: JSONValue) -> WebToken {
        var other: WebToken = self
        other.claims = further
        let isUnverified: Bool = other.values(of: "email_verified") == [Array("false".utf8)]
        let own: [JSONValue.Member] = (claims.members ?? []).filter {
            !$0.value.isNull && !(isUnverified && $0.name == "email_verified")
        }
        let names: Set<String> = Set(own.map(\.name))
        other.claims = .object(own + (further.members ?? []).filter { !names.contains($0.name) })
        return other
    }
}
