import Primitives

/// The settings of a service whose JSON Web Tokens the cluster trusts.
package struct Issuer: FieldCodable, Equatable {
    package var name: String = ""
    package var url: String = ""
    package var audience: String = ""
    /// Further values of the claim `iss`.
    package var aliases: [String] = []
    /// A JWKS or PEM text; nil if the keys come from discovery.
    package var keys: String?
    /// Identifies each of `keys`, which the store can't parse.
    package var keyDigests: [[UInt8]] = []
    /// PEM certificates that replace the system's authorities.
    package var authorities: String?
    /// The OIDC client for single sign-on.
    package var clientID: String?
    /// Nil for a public client. In ``PutIssuer``, nil keeps the stored secret, and an empty one removes it.
    package var clientSecret: Redacted?
    package var scopes: [String] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&url)
        try f.hidden(&audience)
        try f.hidden(&aliases)
        try f.hidden(&keys)
        try f.hidden(&keyDigests)
        try f.hidden(&authorities)
        try f.hidden(&clientID, extendedBy: &clientSecret, unless: nil)
        try f.hidden(&scopes)
    }

    package var needsDiscovery: Bool { keys == nil || clientID != nil }

    /// The settings for an ETag, against which readers could otherwise test guesses of the secret.
    var concealingSecret: Issuer {
        var copy: Issuer = self
        if clientSecret != nil { copy.clientSecret = Redacted([]) }
        return copy
    }

    /// Returns the settings to store. A secret is kept only for the URL and client that it was given for.
    func resolvingSecret(replacing old: Issuer?) throws(Rejection) -> Issuer {
        var stored: Issuer = self
        if clientID == nil || clientSecret?.bytes.isEmpty == true {
            stored.clientSecret = nil
        } else if clientSecret == nil, let old, old.clientSecret != nil {
            guard url.hasSameBytes(as: old.url), clientID == old.clientID else {
                throw .access(.identity(.clientSecretNeeded, name: name))
            }
            stored.clientSecret = old.clientSecret
        }
        return stored
    }

    package func isKnown(as identifier: String) -> Bool {
        ([url] + aliases).contains(where: identifier.hasSameBytes)
    }

    /// Whether these settings accept every token that `old` did.
    package func covers(_ old: Issuer) -> Bool {
        ([old.url] + old.aliases).allSatisfy(isKnown) && audience.hasSameBytes(as: old.audience)
            && (keys == nil) == (old.keys == nil) && Set(keyDigests).isSuperset(of: old.keyDigests)
            && old.clientID?.hasSameBytes(as: clientID ?? "") != false
    }
}

/// The last result of an issuer's discovery. It is replicated, so that every node has it during an outage.
package struct IssuerMetadata: FieldCodable, Equatable {
    /// The part that exists from level 6.
    package struct Features: FieldCodable, Equatable {
        package var userInfoEndpoint: String?
        /// Whether the token endpoint takes a client secret only in the body (`client_secret_post`).
        package var needsSecretInBody: Bool = false
        /// Whether each redirect has the parameter `iss` (RFC 9207).
        package var identifiesRedirects: Bool = false

        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&userInfoEndpoint)
            try f.hidden(&needsSecretInBody)
            try f.hidden(&identifiesRedirects)
        }
    }

    package var keys: String?
    package var authorizationEndpoint: String?
    package var tokenEndpoint: String?
    package var features: Features = Features()

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&keys)
        try f.hidden(&authorizationEndpoint)
        try f.hidden(&tokenEndpoint, extendedBy: &features, unless: Features())
    }
}

/// The issuers and bindings, by name.
package struct IdentitySettings: Sendable {
    package var issuers: [String: Issuer] = [:]
    package var metadata: [String: IssuerMetadata] = [:]
    package var bindings: [String: ClaimBinding] = [:]
    /// Counts the changes that revoked tokens. A login that was verified before one must not be applied.
    package var epoch: UInt64 = 0
    /// The users that logins have created, and their number by issuer.
    private(set) var issuerOfUser: [String: String] = [:]
    private(set) var userCounts: [String: Int] = [:]

    package init() {}

    /// Returns nil if a row is malformed.
    init?(_ state: Coordination) {
        guard let issuers: [String: Issuer] = Access.read(.issuer, state),
            let metadata: [String: IssuerMetadata] = Access.read(.issuerMetadata, state),
            let bindings: [String: ClaimBinding] = Access.read(.binding, state),
            let users: [String: BoundUser] = Access.read(.boundUser, state),
            let epoch = state.singleton(.identityEpoch, or: UInt64.zero)
        else { return nil }
        self.issuers = issuers
        self.metadata = metadata
        self.bindings = bindings
        self.epoch = epoch
        for (name, user) in users { setIssuer(user.issuer, ofUser: name) }
    }

    mutating func setIssuer(_ issuer: String?, ofUser user: String) {
        if let old = issuerOfUser[user], let count = userCounts[old] {
            userCounts[old] = count > 1 ? count - 1 : nil
        }
        issuerOfUser[user] = issuer
        if let issuer { userCounts[issuer, default: 0] += 1 }
    }
}

extension Keyspace {
    /// Whether every member can decode a client secret and an issuer's features.
    package var storesProviderDetails: Bool { rules.storesProviderDetails }

    package func issuers(after cursor: String?, limit: Int) -> [Issuer] {
        coordination.resources(.issuer, after: cursor, limit: limit)
    }

    package func bindings(after cursor: String?, limit: Int) -> [ClaimBinding] {
        coordination.resources(.binding, after: cursor, limit: limit)
    }
}

extension String {
    /// Unlike `==`, this distinguishes equivalent Unicode spellings, as claims require (RFC 7519, 7.3).
    package func hasSameBytes(as other: String) -> Bool { utf8.elementsEqual(other.utf8) }
}
