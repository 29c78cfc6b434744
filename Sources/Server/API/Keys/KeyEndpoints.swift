// Key, transaction and watch routes. Their parsing and rendering are too long to stand here.

import HTTP
import Store

extension RouteEntry {
    static let keyValue: [RouteEntry] = [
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
        .readingBody()
        .parameter(.ttl, .init(.leaseTTL))
        .errors(.badKey, .leaseNotFound, .alreadyExists, .lengthRequired, .preconditionFailed, .lockHeld),
        RouteEntry(
            "deleteKey", .delete, "/kv/{key...}", .write(.kv),
            [.ifRevision, .prev, .mustExist] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planDelete(request)
        }
        .errors(.badKey, .keyNotFound, .preconditionFailed),
        RouteEntry("incrementKey", .post, "/kv/{key...}", .write(.kv), [.op, .by] + Parameter.fenced) {
            api, request throws(Problem) in
            try api.planIncrement(request)
        }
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
        RouteEntry("importKeys", .post, "/kv", .write(.kv, .some), [.mode] + Parameter.fenced) {
            api, request throws(Problem) in
            try api.planImport(request)
        }
        .readingBody()
        .parameter(.mode, .init(.choice(["upsert", "create"]), default: "upsert"))
        .errors(.invalid),
        RouteEntry(
            "deleteKeys", .delete, "/kv", .write(.kv, .some), Parameter.range + [.all] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planDeleteRange(request)
        }
        .errors(.badKey),
        RouteEntry("compact", .post, "/compact", .admin(.cluster), [.revision, .keep] + Parameter.routing) {
            api, request throws(Problem) in
            try api.planCompact(request)
        }
        .errors(.futureRevision, .compacted),
        RouteEntry(
            "transact", .post, "/txn", .authenticated,
            [.dryRun, .consistency, .maxLag, .or, .minRevision] + Parameter.fenced
        ) { api, request throws(Problem) in
            try api.planTransaction(request)
        }
        .readingBody()
        .errors(
            .badJSON, .invalid, .badKey, .leaseNotFound, .queueNotFound, .receiptExpired, .txnFailed,
            .queueFull, .lockHeld, .topicNotFound, .subscriberNotFound, .messageNotFound, .cursorMoved),
        RouteEntry(
            "compareKeys", .get, "/diff", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [.from, .to, .keys, .meta, .limit, .cursor, .explain]
        ) { api, request throws(Problem) in
            try api.planDiff(request)
        }
        .errors(.badKey, .compacted),
        RouteEntry("compaction", .get, "/compaction", .read(.cluster), Parameter.freshness) {
            api, request throws(Problem) in
            try api.planCompaction(request)
        },
        RouteEntry(
            "changeCompaction", .patch, "/compaction", .admin(.cluster),
            [.maxAge, .minRevisions, .maxRevisions, .maxBytes] + Parameter.routing
        ) { api, request throws(Problem) in
            try api.planChangeCompaction(request)
        }
        .errors(.invalid),
    ]

    static let watching: [RouteEntry] = [
        RouteEntry(
            "watch", .get, "/watch", .watch(.kv, .some),
            [.key] + Parameter.range + Parameter.watching + Parameter.freshness
        ) { api, request throws(Problem) in
            try api.planWatch(request)
        }
        .parameter(.wait, .streamDuration)
        .errors(.badKey, .compacted, .tooManyWatchers),
        RouteEntry("watchMany", .post, "/watch", .watch(.kv, .some), Parameter.watching + Parameter.freshness)
        { api, request throws(Problem) in
            try api.planWatches(request)
        }
        .readingBody()
        .parameter(.wait, .streamDuration)
        .errors(.badJSON, .invalid, .badKey, .compacted, .tooManyWatchers),
    ]
}
