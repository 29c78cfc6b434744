// Key, transaction and watch routes.

import HTTP
import Store

extension RouteEntry {
    static let keyValue: [RouteEntry] = [
        route(
            .getKey, .get, "/kv/{key...}", .read(.kv),
            Parameter.freshness + [.rev, .at, .meta, .wait, .after, .history, .limit, .cursor, .explain]
        )
        .parameter(.wait, .cappedWait)
        .errors(.badKey, .keyNotFound, .compacted, .preconditionFailed),
        route(
            .putKey, .put, "/kv/{key...}", .write(.kv),
            [.ifRevision, .ifAbsent, .prev, .ttl, .lease, .keepLease] + Parameter.fenced
        )
        .parameter(.ttl, .init(.leaseTTL))
        .errors(.badKey, .leaseNotFound, .alreadyExists, .lengthRequired, .preconditionFailed, .lockHeld),
        route(
            .deleteKey, .delete, "/kv/{key...}", .write(.kv),
            [.ifRevision, .prev, .mustExist] + Parameter.fenced
        )
        .errors(.badKey, .keyNotFound, .preconditionFailed),
        route(.incrementKey, .post, "/kv/{key...}", .write(.kv), [.op, .by] + Parameter.fenced)
            .errors(.badKey, .invalid),
        route(
            .listKeys, .get, "/kv", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [
                .rev, .at, .keys, .count, .delimiter, .limit, .cursor, .sort, .order, .since, .wait, .after,
                .explain,
            ]
        )
        .parameter(.wait, .cappedWait)
        .errors(.badKey, .compacted, .invalid),
        route(.importKeys, .post, "/kv", .write(.kv, .some), [.mode] + Parameter.fenced)
            .parameter(.mode, .init(.choice(["upsert", "create"]), default: "upsert"))
            .errors(.invalid),
        route(.deleteKeys, .delete, "/kv", .write(.kv, .some), Parameter.range + [.all] + Parameter.fenced)
            .errors(.badKey),
        route(.compact, .post, "/compact", .admin(.cluster), [.revision, .keep] + Parameter.routing)
            .errors(.futureRevision, .compacted),
        route(
            .transact, .post, "/txn", .authenticated,
            [.dryRun, .consistency, .maxLag, .or, .minRevision] + Parameter.fenced
        )
        .errors(
            .badJSON, .invalid, .badKey, .leaseNotFound, .queueNotFound, .receiptExpired, .txnFailed,
            .queueFull, .lockHeld, .topicNotFound, .subscriberNotFound, .messageNotFound, .cursorMoved),
        route(
            .compareKeys, .get, "/diff", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [.from, .to, .keys, .meta, .limit, .cursor, .explain]
        )
        .errors(.badKey, .compacted),
        route(.compaction, .get, "/compaction", .read(.cluster), Parameter.freshness),
        route(
            .changeCompaction, .patch, "/compaction", .admin(.cluster),
            [.maxAge, .minRevisions, .maxRevisions, .maxBytes] + Parameter.routing
        )
        .errors(.invalid),
    ]

    static let watching: [RouteEntry] = [
        route(
            .watch, .get, "/watch", .watch(.kv, .some),
            [.key] + Parameter.range + Parameter.watching + Parameter.freshness
        )
        .parameter(.wait, .streamDuration)
        .errors(.badKey, .compacted, .tooManyWatchers),
        route(.watchMany, .post, "/watch", .watch(.kv, .some), Parameter.watching + Parameter.freshness)
            .parameter(.wait, .streamDuration)
            .errors(.badJSON, .invalid, .badKey, .compacted, .tooManyWatchers),
    ]
}
