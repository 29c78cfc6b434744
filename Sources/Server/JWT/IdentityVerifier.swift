import JSON
package import Primitives
package import Store

/// Decides whether a JWT may log in, and as which user.
package struct IdentityVerifier: Sendable {
    package enum Purpose: Sendable {
        case exchange(binding: String?)
        /// The JWT is an ID token that the node has just received from this issuer.
        case signOn(issuer: String, nonce: String)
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
        let token: WebToken = try WebToken(text.bytes)
        let issuers: [Issuer] = try candidates(for: token, in: settings)
        try token.requireValid(at: time)
        let signers: Set<String> = try Self.signers(of: token, among: issuers, settings)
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
        var issuers: [Issuer] = settings.issuers.values.filter {
            $0.isKnown(as: token.claims["iss"]?.string ?? "")
        }
        guard !issuers.isEmpty else {
            throw IdentityError("the JWT's issuer (iss) is not the URL or an alias of a configured issuer")
        }
        let audiences: [[UInt8]] = token.values(of: "aud") ?? []
        switch purpose {
        case .exchange: issuers.removeAll { !audiences.contains(Array($0.audience.utf8)) }
        case .signOn(let name, let nonce):
            guard token.claims["nonce"]?.string?.hasSameBytes(as: nonce) == true else {
                throw IdentityError("the ID token's nonce is not that of this sign-on")
            }
            issuers = issuers.filter { issuer in
                guard issuer.name == name, let client = issuer.clientID else { return false }
                if let party = token.claims["azp"], party.string != client { return false }
                return audiences.contains(Array(client.utf8))
            }
        }
        guard !issuers.isEmpty else {
            throw IdentityError("the JWT's audience (aud) is not the one that is configured for its issuer")
        }
        return issuers.sorted { $0.name < $1.name }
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
