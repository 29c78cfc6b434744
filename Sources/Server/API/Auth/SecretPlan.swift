// Writes that need a secret. The node that takes the request makes it, and hashes passwords on a thread of
// its own: what goes into the log is never what a client would show.

import HTTP
package import Store

/// A write for which something secret is made first.
public struct SecretPlan: Sendable {
    /// What was made.
    package struct Secrets: Sendable {
        /// Who asks, if that is known.
        package var caller: Principal?
        /// The hash of the password that was chosen.
        package var password: Sealed?
        /// The id and the secret of a token, and the digest by which that is recognised.
        package var token: (id: String, secret: String, digest: Sealed)?
        package init() {}
    }

    /// The password that a request sets.
    enum Password {
        /// It is to be hashed.
        case plain(Sealed)
        /// The client has hashed it.
        case hashed(PasswordForm)
    }

    /// The password to be hashed; nil: none was chosen.
    package private(set) var password: Sealed?
    /// Whether it stores a hash that costs more to check than the standard one. Anybody can make a node
    /// check it, so only an administrator may.
    private(set) var importsCostlyHash = false
    /// Whether it is for a token.
    package let makesToken: Bool
    /// The wording of the answer.
    package let traits: RequestTraits
    /// The write, with what was made.
    package let write: @Sendable (Secrets) throws(Problem) -> WritePlan

    init(
        password: Password?, makesToken: Bool, traits: RequestTraits,
        write: @escaping @Sendable (Secrets) throws(Problem) -> WritePlan
    ) {
        (self.makesToken, self.traits, self.write) = (makesToken, traits, write)
        switch password {
        case .plain(let password): self.password = password
        case .hashed(let hash): importsCostlyHash = hash.isCostly
        case nil: break
        }
    }
}

extension RouteEntry {
    /// A request that chooses a password, or makes a token.
    static func secret<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ demand: Demand, _: A.Type,
        makesToken: Bool,
        told: @escaping @Sendable (Reply<A>, SecretPlan.Secrets) -> Telling,
        _ read:
            @escaping @Sendable (NativeAPI, Asked) throws(Problem) -> (
                password: SecretPlan.Password?, action: @Sendable (SecretPlan.Secrets) -> A
            )
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, demand, Parameter.routing) { api, asked throws(Problem) in
            // A repeat could not be told the secret; and a hash of what was asked would be kept.
            guard asked.request.field("idempotency-key") == nil else {
                throw Problem(.badRequest, "\(method.name) \(pattern) takes no Idempotency-Key")
                    .with("header", .text("Idempotency-Key"))
            }
            let said = try read(api, asked)
            return .secret(
                SecretPlan(password: said.password, makesToken: makesToken, traits: asked.traits) {
                    secrets throws(Problem) in
                    try plan(said.action(secrets), method, asked, api, mayHold: false) { told($0, secrets) }
                })
        }
    }
}
