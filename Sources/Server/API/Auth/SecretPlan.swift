// Writes that involve a secret. The node that receives the request generates tokens and hashes passwords (on
// a separate thread), so the Raft log never contains a usable credential.

import HTTP
import Primitives
package import Store

/// A write that first needs a password hashed or a token generated.
public struct SecretPlan: Sendable {
    /// The generated secrets.
    package struct Secrets: Sendable {
        /// The authenticated caller, if any.
        package var caller: Principal?
        /// The hash of the new password.
        package var password: Redacted?
        /// The new token's ID and secret, and the digest that is stored to verify it.
        package var token: (id: String, secret: String, digest: Redacted)?
        /// The result of verifying the plan's proof.
        package var login: LogInIdentity?
        package init() {}
    }

    /// The password that a request sets.
    enum Password {
        /// A plaintext password that the node must hash.
        case plain(Redacted)
        /// A hash that the client computed.
        case hashed(PasswordHash)
    }

    /// The password to hash; nil if there is none.
    package private(set) var password: Redacted?
    /// Whether the write stores a password hash that is more expensive to verify than the default. Only an
    /// administrator may store such a hash, because any client can make a node verify it by trying to log in.
    private(set) var importsCostlyHash = false
    /// What the node must verify first, for a login through an issuer.
    package var proof: IdentityProof?
    /// Whether a token must be generated.
    package let createsToken: Bool
    /// The client's response preferences.
    package let traits: RequestTraits
    /// Builds the write from the generated secrets.
    package let write: @Sendable (Secrets) throws(Problem) -> WritePlan

    init(
        password: Password?, createsToken: Bool, traits: RequestTraits,
        write: @escaping @Sendable (Secrets) throws(Problem) -> WritePlan
    ) {
        (self.createsToken, self.traits, self.write) = (createsToken, traits, write)
        switch password {
        case .plain(let password): self.password = password
        case .hashed(let hash): importsCostlyHash = hash.isCostly
        case nil: break
        }
    }
}

extension RouteEntry {
    /// A replayed response could not include the secret, which is not stored. And the stored request
    /// fingerprint would be a hash of a body that may contain a password.
    static func rejectIdempotencyKey(of request: RequestContext, _ pattern: String) throws(Problem) {
        guard request.http.field("idempotency-key") != nil else { return }
        throw Problem(.badRequest, "\(request.http.method.name) \(pattern) does not support Idempotency-Key")
            .with("header", .text("Idempotency-Key"))
    }

    /// Defines a route that sets a password or creates a token.
    static func secret<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _: A.Type,
        createsToken: Bool,
        render: @escaping @Sendable (Reply<A>, SecretPlan.Secrets) -> ResponseBody,
        _ read:
            @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> (
                password: SecretPlan.Password?, action: @Sendable (SecretPlan.Secrets) throws(Problem) -> A
            )
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, Parameter.routing) { api, request throws(Problem) in
            try rejectIdempotencyKey(of: request, pattern)
            let parsed = try read(api, request)
            return .secret(
                SecretPlan(password: parsed.password, createsToken: createsToken, traits: request.traits) {
                    secrets throws(Problem) in
                    try plan(parsed.action(secrets), method, request, api, allowsHold: false) {
                        render($0, secrets)
                    }
                })
        }
    }
}
