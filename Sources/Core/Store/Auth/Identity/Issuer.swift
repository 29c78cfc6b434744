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
    /// The public OIDC client for single sign-on.
    package var clientID: String?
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
        try f.hidden(&clientID)
        try f.hidden(&scopes)
    }

    package var needsDiscovery: Bool { keys == nil || clientID != nil }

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
    package var keys: String?
    package var authorizationEndpoint: String?
    package var tokenEndpoint: String?

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&keys)
        try f.hidden(&authorizationEndpoint)
        try f.hidden(&tokenEndpoint)
    }
}

/// The issuers and bindings, by name.
package struct IdentitySettings: Sendable {
    package var issuers: [String: Issuer] = [:]
    package var metadata: [String: IssuerMetadata] = [:]
    package var bindings: [String: ClaimBinding] = [:]
    /// Counts the changes that revoked tokens. A login that was verified before one must not be applied.
    package var epoch: UInt64 = 0

    package init() {}

    /// Returns nil if a row is malformed.
    init?(_ state: Coordination) {
        guard let issuers: [String: Issuer] = Access.read(.issuer, state),
            let metadata: [String: IssuerMetadata] = Access.read(.issuerMetadata, state),
            let bindings: [String: ClaimBinding] = Access.read(.binding, state),
            let _: [String: BoundUser] = Access.read(.boundUser, state),
            let epoch = state.singleton(.identityEpoch, or: UInt64.zero)
        else { return nil }
        self.issuers = issuers
        self.metadata = metadata
        self.bindings = bindings
        self.epoch = epoch
    }
}

extension Keyspace {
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
