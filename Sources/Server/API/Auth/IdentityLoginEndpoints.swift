// Routes that exchange an issuer's proof of identity for a token.

import Admission
import HTTP
import JSON
import Primitives
package import Store

/// The credential of a login, which the node has yet to verify.
package enum IdentityProof: Sendable {
    case token(Redacted, binding: String?)
    case code(SignOn)
}

/// The client's part of an authorization code flow with PKCE (RFC 7636).
package struct SignOn: Sendable {
    package let issuer: String
    package let code: Redacted
    package let verifier: Redacted
    package let redirectURI: String
    package let nonce: String
    /// Whether the redirect carried the state that the client had chosen.
    package let hasOwnState: Bool
    /// The redirect's parameter `iss` (RFC 9207).
    package let returnedIssuer: String?
}

extension RouteEntry {
    static let identityLogins: [RouteEntry] = [
        login("loginWithJWT", "/auth/jwt", ["jwt", "binding"]) { body throws(Problem) in
            // A token that was read from a file may end with a newline.
            var text: [UInt8] = Array(try body.required("jwt", maxBytes: .max).utf8)
            while let last = text.last, last <= UInt8(ascii: " ") { text.removeLast() }
            return .token(Redacted(text), binding: try body.text("binding"))
        }
        .carrying(.webToken),
        read("listSignOns", "/auth/sso", .anonymous) { _, _ throws(Problem) in
            .lookup { keyspace, _ in .json { write(signOns: keyspace.access.identities, to: &$0) } }
        },
        login(
            "signOn", "/auth/sso",
            [
                "issuer", "code", "code_verifier", "redirect_uri", "nonce", "state", "returned_state",
                "returned_issuer",
            ]
        ) { body throws(Problem) in
            .code(
                SignOn(
                    issuer: try body.required("issuer"),
                    code: Redacted(Array(try body.required("code", maxBytes: WebToken.maxBytes).utf8)),
                    verifier: Redacted(Array(try body.required("code_verifier").utf8)),
                    redirectURI: try body.required("redirect_uri"), nonce: try body.required("nonce"),
                    hasOwnState: try body.required("state") == body.text("returned_state"),
                    returnedIssuer: try body.text("returned_issuer")))
        },
    ]

    private static func login(
        _ name: String, _ pattern: String, _ members: [String],
        _ read: @escaping @Sendable (AuthRequestBody) throws(Problem) -> IdentityProof
    ) -> RouteEntry {
        RouteEntry(name, .post, pattern, .anonymous, Parameter.routing) { api, request throws(Problem) in
            try rejectIdempotencyKey(of: request, pattern)
            // A wrong parameter must not use up an authorization code.
            _ = try plan(LogInIdentity(), .post, request, api, allowsHold: false) { _ in .json { _ in } }
            var secret: SecretPlan = SecretPlan(password: nil, createsToken: true, traits: request.traits) {
                secrets throws(Problem) in
                guard var action = secrets.login else { throw Problem(.unauthenticated) }
                let timeToLive: Int64? = action.token.timeToLive
                action.token = newToken(secrets, name: "login")
                action.token.timeToLive = timeToLive
                action.token.isLogin = true
                return try plan(action, .post, request, api, allowsHold: false) {
                    token($0.output, secrets, timeToLive: timeToLive)
                }
            }
            secret.proof = try read(AuthRequestBody(request, api, members))
            return .secret(secret)
        }
        .errors(.badJSON, .invalid, .issuerUnavailable, .lastAdministrator)
        .readingBody()
    }

    private static func write(signOns settings: IdentitySettings, to json: inout JSONWriter) {
        json.name("items")
        json.beginArray()
        for issuer in settings.issuers.values.sorted(by: { $0.name < $1.name }) {
            guard let client = issuer.clientID,
                let endpoint = settings.metadata[issuer.name]?.authorizationEndpoint
            else { continue }
            json.beginObject()
            json.field("issuer", issuer.name)
            json.field("authorization_endpoint", endpoint)
            json.field("client_id", client)
            json.field("scopes", ["openid"] + issuer.scopes.filter { $0 != "openid" })
            json.endObject()
        }
        json.endArray()
    }
}

extension Problem {
    init(_ rejection: IdentityRejection, name: String) {
        switch rejection {
        case .issuerNotFound: self.init(.issuerNotFound, "there is no issuer '\(name)'")
        case .bindingNotFound: self.init(.bindingNotFound, "there is no binding '\(name)'")
        case .tooManyIssuers:
            self.init(.quotaExceeded, "a cluster has at most \(Store.Limits.issuers) issuers")
        case .tooManyBindings:
            self.init(.quotaExceeded, "a cluster has at most \(Store.Limits.bindings) bindings")
        case .userNotLocal: self = .invalid("user", "must be a local user, but a binding created '\(name)'")
        case .clientSecretNeeded:
            self = .invalid(
                "client_secret",
                "must be given again, or removed, when the URL or client of '\(name)' changes: use parley "
                    + "issuer set with --client-secret-file or --no-client-secret")
        case .boundUserPassword:
            self.init(.permissionDenied, "'\(name)' logs in through an issuer, and cannot have a password")
        case .settingsChanged:
            self.init(.issuerUnavailable, "an issuer or a binding changed during the login")
        case .needsLocalCredential:
            self.init(
                .permissionDenied,
                "'\(name)' logged in through an issuer, and cannot add or change issuers or disable "
                    + "authentication, which would outlast its login: use a local administrator")
        case .outdatedGroups:
            self.init(
                .unauthenticated, "'\(name)' has logged in with a newer JWT (iat) that has other groups")
        case .suspended: self.init(.unauthenticated, "'\(name)' is suspended")
        case .issuedBeforeCutoff:
            self.init(
                .unauthenticated,
                "'\(name)' was removed, or has logged in with a newer JWT that gives fewer roles: it needs a "
                    + "JWT that was issued (iat) after that")
        case .tooManyUsers:
            self.init(
                .quotaExceeded,
                "the issuer '\(name)' has reached its quota of users, and all of them are in use")
        case .otherServiceAccount:
            self.init(
                .unauthenticated,
                "the binding '\(name)' belongs to an earlier service account of that name: remove and "
                    + "set it again, or match the claim \(SubjectClaims.serviceAccountUID)")
        case .rolesFollowBindings:
            self.init(
                .permissionDenied,
                "the roles of '\(name)' follow from its groups: change a binding, or suspend the user")
        case .tokenNeedsLogin:
            self.init(
                .permissionDenied,
                "'\(name)' logs in through an issuer, so only such a login can create a token for it")
        case .mustResumeFirst:
            self.init(.permissionDenied, "'\(name)' is suspended: this needs parley user resume first")
        case .userIsLocal: self = .invalid("subject", "is only for users of issuers, but '\(name)' is local")
        case .userTaken:
            self.init(
                .unauthenticated, "the user '\(name)' is local, or belongs to another issuer or subject")
        }
    }
}
