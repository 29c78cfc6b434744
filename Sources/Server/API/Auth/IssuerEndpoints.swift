// Routes for issuers and bindings.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let identities: [RouteEntry] = issuers + bindings + identityLogins

    private static let issuers: [RouteEntry] = [
        list(
            "listIssuers", "/auth/issuers", .read(.auth), named: \.name, write: { write(issuer: $0, to: &$1) }
        ) {
            $0.issuers(after: $1, limit: $2)
        },
        read("getIssuer", "/auth/issuers/{issuer}", .read(.auth)) { api, request throws(Problem) in
            let name: String = try api.resourceName("issuer", request)
            return .lookup { keyspace, _ in
                guard let issuer = keyspace.access.identities.issuers[name] else {
                    return .problem(Problem(.issuerNotFound, name: name))
                }
                return .json { write(issuer: issuer, to: &$0) }
            }
        }
        .errors(.issuerNotFound),
        write(
            "putIssuer", .put, "/auth/issuers/{issuer}", .of(PutIssuer.self),
            render: { (reply: Reply<PutIssuer>) in
                // The action does not show whether a stored secret was kept.
                .json(reply.output.isNew ? 201 : 200) { write(settingsOf: reply.action.issuer, to: &$0) }
            }
        ) { api, request throws(Problem) in
            let body: AuthRequestBody = try AuthRequestBody(request, api, AuthRequestBody.issuerMembers)
            var action: PutIssuer = PutIssuer()
            action.issuer = try body.issuer(named: settingsName("issuer", request, api))
            return action
        }
        .readingBody()
        .errors(.badJSON, .invalid, .noAdministrator, .lastAdministrator),
        write("deleteIssuer", .delete, "/auth/issuers/{issuer}", DeleteIssuer.self, isFenced: false) {
            reply in .json { $0.field("deleted", reply.output.name) }
        }
        .errors(.issuerNotFound, .noAdministrator, .lastAdministrator),
    ]
    .setting(.issuer, at: "/auth/issuers/{issuer}", statusFields: ["has_client_secret"])

    private static let bindings: [RouteEntry] = [
        list(
            "listBindings", "/auth/bindings", .read(.auth), named: \.name,
            write: { write(binding: $0, to: &$1) }
        ) {
            $0.bindings(after: $1, limit: $2)
        },
        read("getBinding", "/auth/bindings/{binding}", .read(.auth)) { api, request throws(Problem) in
            let name: String = try api.resourceName("binding", request)
            return .lookup { keyspace, _ in
                guard let binding = keyspace.access.identities.bindings[name] else {
                    return .problem(Problem(.bindingNotFound, name: name))
                }
                return .json { write(binding: binding, to: &$0) }
            }
        }
        .errors(.bindingNotFound),
        write(
            "putBinding", .put, "/auth/bindings/{binding}", .of(PutBinding.self),
            render: { (reply: Reply<PutBinding>) in
                .json(reply.output.isNew ? 201 : 200) { write(binding: reply.action.binding, to: &$0) }
            }
        ) { api, request throws(Problem) in
            let body: AuthRequestBody = try AuthRequestBody(request, api, AuthRequestBody.bindingMembers)
            var action: PutBinding = PutBinding()
            action.binding = try body.binding(named: settingsName("binding", request, api))
            return action
        }
        .readingBody()
        .errors(
            .badJSON, .invalid, .issuerNotFound, .userNotFound, .roleNotFound, .noAdministrator,
            .lastAdministrator),
        write("deleteBinding", .delete, "/auth/bindings/{binding}", DeleteBinding.self, isFenced: false) {
            reply in .json { $0.field("deleted", reply.output.name) }
        }
        .errors(.bindingNotFound, .noAdministrator, .lastAdministrator),
    ]
    .setting(.binding, at: "/auth/bindings/{binding}")

    private static func settingsName(
        _ kind: String, _ request: RequestContext, _ api: HTTPAPI
    )
        throws(Problem) -> String
    {
        let name: String = try api.resourceName(kind, request)
        guard Access.isValidName(name) else {
            throw Problem(.badRequest, "the \(kind) name \(AuthRequestBody.nameRule)")
        }
        return name
    }

    private static func write(issuer: Issuer, to json: inout JSONWriter) {
        write(settingsOf: issuer, to: &json)
        if issuer.clientID != nil { json.field("has_client_secret", issuer.clientSecret != nil) }
    }

    private static func write(settingsOf issuer: Issuer, to json: inout JSONWriter) {
        json.field("name", issuer.name)
        json.field("url", issuer.url)
        json.field("audience", issuer.audience)
        json.field("aliases", issuer.aliases)
        if let keys = issuer.keys { json.field("keys", keys) }
        if let authorities = issuer.authorities { json.field("ca", authorities) }
        if let client = issuer.clientID { json.field("client_id", client) }
        json.field("scopes", issuer.scopes)
    }

    private static func write(binding: ClaimBinding, to json: inout JSONWriter) {
        json.field("name", binding.name)
        json.field("issuer", binding.issuer)
        json.name("claims")
        json.beginObject()
        for claim in binding.claims { json.field(claim.name, claim.pattern) }
        json.endObject()
        json.field("ttl", exactDuration(binding.timeToLive))
        if let user = binding.user { return json.field("user", user) }
        json.field("user_claim", binding.userClaim)
        json.field("groups_claim", binding.groupsClaim)
        json.name("groups")
        json.beginObject()
        for group in binding.groups { json.field(group.name, group.roles) }
        json.endObject()
    }
}
