// Routes for join tokens, for the certificates of the nodes that joined with one, and for the cluster's CAs.

package import Admission
package import HTTP
import JSON
package import Primitives
package import Store

/// A request that needs the node's certificate authorities, or that a join token authorizes.
public struct JoinPlan: Sendable {
    package struct Join: Sendable {
        /// The node completes it after it has checked the token.
        package var action: JoinCluster
        package let credentials: Credentials
        /// In PEM.
        package let publicKey: [UInt8]?
        package let write: @Sendable (JoinCluster) throws(Problem) -> WritePlan
    }

    package enum Action: Sendable {
        case authorities(withHistory: Bool)
        /// The closure gets the fingerprint of the issuing CA, if the cluster has a secret.
        case createToken(@Sendable (String?) -> SecretPlan)
        case join(Join)
        case certify(publicKey: [UInt8])
    }

    package let action: Action
    package let timeout: Instant.TimeAmount
    package let traits: RequestTraits

    /// Whether the request only reads the CAs.
    package var isRead: Bool { if case .authorities = action { true } else { false } }
}

extension RouteEntry {
    private static let joinTokenMilliseconds: Int64 = 3_600_000
    private static let maxJoinTokenHours: Int64 = 8_760

    static let joining: [RouteEntry] = [
        joinRoute("getAuthorities", .get, "/ca", .anonymous, [.history]) { _, request throws(Problem) in
            .authorities(withHistory: try request.parameters.flag(.history))
        }
        .priority(.administration)
        .errors(.featureDisabled),
        joinRoute(
            "makeJoinToken", .post, "/auth/join-tokens", .admin(.auth), Parameter.routing, tokenCreation
        )
        .readingBody()
        .errors(.badJSON, .invalid, .memberNotFound, .noAdministrator),
        joinRoute("joinCluster", .post, "/join", .anonymous, Parameter.routing, admission)
            .priority(.administration)
            .readingBody()
            .errors(
                .badJSON, .invalid, .permissionDenied, .featureDisabled, .alreadyExists, .unsafeMembership),
        joinRoute("issueCertificate", .post, "/join/certificate", .anonymous, [.timeout]) {
            api, request throws(Problem) in
            guard let key = try AuthRequestBody(request, api, ["public_key"]).text("public_key") else {
                throw Problem.invalid("public_key", "is required")
            }
            return .certify(publicKey: Array(key.utf8))
        }
        .priority(.administration)
        .readingBody()
        .errors(
            .badJSON, .invalid, .featureDisabled, .memberNotFound, .notLeader, .noLeader, .noQuorum,
            .upgradeUnfinished),
    ]
    .scope(.cluster)

    private static func joinRoute(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter],
        _ read: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> JoinPlan.Action
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, parameters) { api, request throws(Problem) in
            let timeout: Instant.TimeAmount = try api.timeout(request.parameters)
            return .join(JoinPlan(action: try read(api, request), timeout: timeout, traits: request.traits))
        }
    }

    private static func tokenCreation(_ api: HTTPAPI, _ request: RequestContext) throws(Problem)
        -> JoinPlan.Action
    {
        try rejectIdempotencyKey(of: request, "/auth/join-tokens")
        let body: AuthRequestBody = try AuthRequestBody(request, api, ["name", "ttl", "replaces"])
        let ttl: Int64 = try body.ttl(maxHours: maxJoinTokenHours) ?? joinTokenMilliseconds
        let replaces: String? = try memberName("replaces", in: body)
        let name: String = try body.text("name") ?? replaces.map { "replace \($0)" } ?? "join"
        guard name.utf8.count <= Store.Limits.nameBytes else {
            throw Problem.invalid("name", "must be at most \(Store.Limits.nameBytes) bytes")
        }
        return .createToken { authority in
            SecretPlan(password: nil, createsToken: true, traits: request.traits) { secrets throws(Problem) in
                var action: CreateJoinToken = CreateJoinToken()
                action.token = newToken(secrets, name: name)
                action.token.timeToLive = ttl
                action.replaces = replaces
                var shown: SecretPlan.Secrets = secrets
                shown.token?.secret += TokenFormat.joinSuffix(authority: authority)
                return try plan(action, .post, request, api, allowsHold: false) { [shown] in
                    token($0.output, shown)
                }
            }
        }
    }

    private static func admission(_ api: HTTPAPI, _ request: RequestContext) throws(Problem)
        -> JoinPlan.Action
    {
        // All joining nodes would share one space of keys, and repeating the request is safe without one.
        try rejectIdempotencyKey(of: request, "/join")
        let body: AuthRequestBody = try AuthRequestBody(
            request, api, ["name", "peer_url", "role", "replaces", "public_key"])
        guard let name = try memberName("name", in: body) else {
            throw Problem.invalid("name", "is required")
        }
        guard let url = try body.text("peer_url").flatMap({ ClusterMember.normalised(url: $0) }) else {
            throw Problem.invalid("peer_url", "must have the form https://host:port")
        }
        let key: [UInt8]? = try body.text("public_key").map { Array($0.utf8) }
        var action: JoinCluster = JoinCluster()
        (action.name, action.url, action.replaces) = (name, url, try memberName("replaces", in: body))
        switch try body.text("role") {
        case nil: action.role = key == nil ? .voter : .learner
        case "voter": action.role = .voter
        case "learner": action.role = .learner
        default: throw Problem.invalid("role", "must be voter or learner")
        }
        let credentials: Credentials = api.credentials(inHeadOf: request.http)
        return .join(
            JoinPlan.Join(action: action, credentials: credentials, publicKey: key) {
                action throws(Problem) in
                try plan(action, .post, request, api, allowsHold: false) { reply in
                    let member: ClusterMember? = reply.output.member(named: name)
                    return .json(201) { json in if let member { write(member, to: &json) } }
                }
            })
    }

    private static func memberName(_ field: String, in body: AuthRequestBody) throws(Problem) -> String? {
        guard let name = try body.text(field) else { return nil }
        guard ClusterMember.isValidName(name) else {
            throw Problem.invalid(field, "must consist of 1 to 64 letters, digits, '-', '_' and '.'")
        }
        return name
    }
}

extension HTTPAPI {
    package func render(authorities pem: [UInt8], traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        var response: HTTP.Response = HTTP.Response(status: 200, contentType: "text/plain", body: pem)
        response.addField("Cache-Control", "no-store" as StaticString)
        addStandardHeaders(to: &response, revision: context.revision, traits: traits, context: context)
        return response
    }

    /// `issuers` are the URLs at which the host can renew the certificate.
    package func render(
        certificate: [UInt8], authorities: [UInt8], issuers: [String], traits: RequestTraits,
        context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("certificate", String(decoding: certificate, as: UTF8.self))
            json.field("authorities", String(decoding: authorities, as: UTF8.self))
            json.field("issuers", issuers)
            json.endObject()
        }
    }
}
