// Key routes. Their parsing is in `*Requests.swift`, and their rendering in `*Responses.swift`.

import HTTP
import Store

extension RouteEntry {
    static let keys: [RouteEntry] = [
        RouteEntry(
            "getKey", .get, "/kv/{key...}", .read(.kv),
            Parameter.freshness + [.rev, .at, .meta, .wait, .after, .history, .limit, .cursor, .explain]
        ) { api, request throws(Problem) in
            try api.planGet(request)
        }
        .parameter(.wait, .cappedWait)
        .errors(.badKey, .keyNotFound, .compacted, .preconditionFailed),
        RouteEntry(
            "putKey", .put, "/kv/{key...}", .write(.kv),
            [.ifRevision, .ifAbsent, .prev, .ttl, .lease, .keepLease] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planPut(request)
        }
        .audited(as: .key)
        .conditional()
        .readingBody()
        .parameter(.ttl, .init(.leaseTTL))
        .errors(.badKey, .leaseNotFound, .alreadyExists, .lengthRequired, .preconditionFailed, .lockHeld),
        RouteEntry(
            "deleteKey", .delete, "/kv/{key...}", .write(.kv),
            [.ifRevision, .prev, .mustExist] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planDelete(request)
        }
        .audited(as: .key)
        .conditional()
        .errors(.badKey, .keyNotFound, .preconditionFailed),
        RouteEntry("incrementKey", .post, "/kv/{key...}", .write(.kv), [.op, .by] + Parameter.fenced) {
            api, request throws(Problem) in
            try api.planIncrement(request)
        }
        .audited(as: .key)
        .errors(.badKey, .invalid),
        RouteEntry(
            "listKeys", .get, "/kv", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [
                .rev, .at, .keys, .count, .delimiter, .limit, .cursor, .sort, .order, .since, .wait, .after,
                .explain,
            ]
        ) { api, request throws(Problem) in
            try api.planList(request)
        }
        .parameter(.wait, .cappedWait)
        .errors(.badKey, .compacted, .invalid),
        RouteEntry(
            "deleteKeys", .delete, "/kv", .write(.kv, .some), Parameter.range + [.all] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planDeleteRange(request)
        }
        .audited(as: .range)
        .errors(.badKey),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()
}
