import JSON
package import Primitives
package import Store

/// Decides whether a JWT may log in, and as which user.
package struct IdentityVerifier: Sendable {
    package enum Purpose: Sendable {
        case exchange(binding: String?)
        /// The JWT is an ID token that the node has just received from this issuer.
        case signOn(issuer: String, nonce: String, userInfo: UserInfo)
    }

    private let text: Redacted
    private let purpose: Purpose

    package init(_ text: Redacted, for purpose: Purpose) {
        self.text = text
        self.purpose = purpose
    }

    package func login(in settings: IdentitySettings, at time: WallTime) throws(IdentityError)
        -> LogInIdentity
    {
        var token: WebToken = try WebToken(text.bytes)
        let issuers: [Issuer] = try candidates(for: token, in: settings)
        try token.requireValid(at: time)
        let signers: Set<String> = try Self.signers(of: token, among: issuers, settings)
        if case .signOn(let name, _, let userInfo) = purpose {
            let bindings: [ClaimBinding] = settings.bindings.values.filter { $0.issuer == name }
            token = try userInfo.completing(token, for: bindings) { signed throws(IdentityError) in
                try Self.verify(userInfo: signed, from: issuers[0], settings)
            }
        }
        let matcher: BindingMatcher = try BindingMatcher(token, epoch: settings.epoch)
        var wanted: String?
        if case .exchange(let binding) = purpose { wanted = binding }
        return try matcher.login(
            among: settings.bindings.values.filter { signers.contains($0.issuer) }, named: wanted)
    }

    /// Several issuers may share a URL, as the clusters of Kubernetes do.
    private func candidates(for token: WebToken, in settings: IdentitySettings) throws(IdentityError)
        -> [Issuer]
    {
        // A JWT-SVID needs no `iss`, because the trust domain of its subject selects the keys.
        let domain: String? =
            token.claims["iss"] == nil ? trustDomain(ofSPIFFEID: token.claims["sub"]?.string ?? "") : nil
        let identifier: String = domain ?? token.claims["iss"]?.string ?? ""
        var issuers: [Issuer] = settings.issuers.values.filter { $0.isKnown(as: identifier) }
        guard !issuers.isEmpty else {
            let source: String = domain == nil ? "issuer (iss)" : "trust domain (spiffe://NAME in sub)"
            throw IdentityError("the JWT's \(source) is not the URL or an alias of a configured issuer")
        }
        let audiences: [[UInt8]] = token.values(of: "aud") ?? []
        switch purpose {
        case .exchange: issuers.removeAll { !audiences.contains(Array($0.audience.utf8)) }
        case .signOn(let name, let nonce, _):
            guard token.claims["nonce"]?.string?.hasSameBytes(as: nonce) == true else {
                throw IdentityError("the ID token's nonce is not that of this sign-on")
            }
            guard let issuer = issuers.first(where: { $0.name == name }) else {
                throw IdentityError("the ID token's issuer (iss) is not the one at which this sign-on began")
            }
            try Self.requireClient(of: issuer, in: token)
            return [issuer]
        }
        guard !issuers.isEmpty else {
            throw IdentityError("the JWT's audience (aud) is not the one that is configured for its issuer")
        }
        return issuers.sorted { $0.name < $1.name }
    }

    /// OIDC Core, 3.1.3.7: any other audience could present the token as its own.
    private static func requireClient(of issuer: Issuer, in token: WebToken) throws(IdentityError) {
        let audiences: [[UInt8]] = token.values(of: "aud") ?? []
        guard let client = issuer.clientID, audiences.contains(Array(client.utf8)) else {
            throw IdentityError("the JWT's audience (aud) is not the client ID that is configured")
        }
        guard Set(audiences).isSubset(of: [Array(client.utf8), Array(issuer.audience.utf8)]) else {
            throw IdentityError("the JWT has an audience (aud) besides its issuer's client ID and audience")
        }
        if let party = token.claims["azp"], party.string?.hasSameBytes(as: client) != true {
            throw IdentityError("the JWT's authorized party (azp) is not the client ID that is configured")
        }
    }

    private static func verify(userInfo: WebToken, from issuer: Issuer, _ settings: IdentitySettings)
        throws(IdentityError)
    {
        if let name = userInfo.claims["iss"], !issuer.isKnown(as: name.string ?? "") {
            throw IdentityError("the UserInfo response's issuer (iss) is not that of the ID token")
        }
        if userInfo.claims["aud"] != nil { try requireClient(of: issuer, in: userInfo) }
        _ = try signers(of: userInfo, among: [issuer], settings)
    }

    private static func signers(of token: WebToken, among issuers: [Issuer], _ settings: IdentitySettings)
        throws(IdentityError) -> Set<String>
    {
        var signers: Set<String> = []
        var error: IdentityError = IdentityError("the JWT's signature matches no key of its issuer")
        for issuer in issuers {
            let keys: KeySet? = try? KeySet(issuer.keys ?? settings.metadata[issuer.name]?.keys ?? "")
            if keys?.verifies(token) == true {
                signers.insert(issuer.name)
            } else if issuer.keys == nil {
                if token.keyID.flatMap({ keys?.contains(id: $0) }) == true { error.isKeyKnown = true }
                error.staleIssuers.append(issuer.name)
            }
        }
        guard !signers.isEmpty else { throw error }
        return signers
    }
}
