// Routes for rate limits and quotas, and the list of requests that are exempt from rate limits.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let rateLimits: [RouteEntry] = [
        list(
            "listLimits", "/auth/limits", .read(.auth), named: \.user, write: { $1.fields($0) }
        ) { $0.rateLimits(after: $1, limit: $2) },
        read("getLimits", "/auth/limits/{user}", .read(.auth)) { api, request throws(Problem) in
            let user: String = try api.resourceName("user", request)
            return .lookup { keyspace, _ in
                guard let limits = keyspace.access.limits[user] else {
                    return .problem(Problem(.limitNotFound, "there are no limits for '\(user)'"))
                }
                return .json { $0.fields(limits) }
            }
        }
        .errors(.limitNotFound),
        write(
            "putLimits", .put, "/auth/limits/{user}", PutRateLimits.self, from: .json,
            isFenced: false
        ) { reply in .json(reply.output.isNew ? 201 : 200) { $0.fields(reply.action.limits) } }
        .readingBody()
        .errors(.badJSON, .invalid, .userNotFound, .noAdministrator),
        write(
            "deleteLimits", .delete, "/auth/limits/{user}", DeleteRateLimits.self, isFenced: false
        ) { reply in .json { $0.field("deleted", reply.output.name) } }
        .errors(.noAdministrator),
    ]
    .setting(.limits, at: "/auth/limits/{user}", nameField: "user")

    static let quotas: [RouteEntry] = [
        list(
            "listQuotas", "/auth/quotas", .read(.auth), named: \.prefix,
            write: { write(quota: $0, to: &$1) }
        ) { $0.quotas(after: $1, limit: $2) },
        read("getQuota", "/auth/quotas/{prefix...}", .read(.auth)) { api, request throws(Problem) in
            let prefix: String = try api.resourceName("prefix", request)
            return .lookup { keyspace, _ in
                guard let quota = keyspace.quota(prefix) else {
                    return .problem(Problem(.limitNotFound, "there is no quota for '\(prefix)'"))
                }
                return .json { write(quota: quota, to: &$0) }
            }
        }
        .errors(.limitNotFound),
        write(
            "putQuota", .put, "/auth/quotas/{prefix...}", PutQuota.self, isFenced: false
        ) { reply in .json(reply.output.isNew ? 201 : 200) { $0.fields(reply.action.quota) } }
        .sharded(.all)
        .errors(.noAdministrator, .invalid),
        write(
            "deleteQuota", .delete, "/auth/quotas/{prefix...}", DeleteQuota.self,
            isFenced: false
        ) { reply in .json { $0.field("deleted", reply.output.name) } }
        .sharded(.all)
        .errors(.noAdministrator),
    ]
    .scope(.namespace)
    .setting(.quota, at: "/auth/quotas/{prefix...}", nameField: "prefix", statusFields: ["bytes"])

    private static func write(quota: Quota, to json: inout JSONWriter) {
        json.fields(quota)
        json.field("bytes", quota.used)
    }
}
