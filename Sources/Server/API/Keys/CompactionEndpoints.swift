// The routes that discard old revisions, and those that set how many are retained.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let compaction: [RouteEntry] = [
        RouteEntry("compact", .post, "/compact", .admin(.cluster), [.revision, .keep] + Parameter.routing) {
            api, request throws(Problem) in
            try api.planCompact(request)
        }
        .errors(.futureRevision, .compacted),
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
        .sharded(.all)
        .errors(.invalid),
    ]
    .scope(.namespace)
    .setting(
        .compaction, at: "/compaction", nameField: nil,
        statusFields: [
            "revision", "compact_revision", "oldest_time", "time", "changes", "old_versions", "old_bytes",
        ])
}

extension HTTPAPI {
    func planCompact(_ request: RequestContext) throws(Problem) -> Plan {
        try request.parameters.reject(.keep, with: .revision)
        if let revision = try request.parameters.revision(.revision) {
            return .write(try write(.operation(.compact(revision)), .compact, request))
        }
        guard let keep = try request.parameters.number(.keep, in: 0...(.max)) else {
            throw Problem(
                .badRequest,
                """
                compact needs revision= (the oldest revision to keep) or keep= (the number of revisions to \
                keep)
                """
            )
        }
        return .write(try write(.compactKeeping(keep), .compact, request))
    }

    /// Parses `GET /compaction`, which returns the retention settings of the revision history.
    func planCompaction(_ request: RequestContext) throws(Problem) -> Plan {
        .read(
            ReadPlan(
                target: .compaction, freshness: try freshness(request.parameters), wait: nil,
                traits: request.traits))
    }

    /// Parses `PATCH /compaction?max_revisions=1000`. Omitted settings are unchanged.
    func planChangeCompaction(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        var command = HistoryCommand()
        if let value = parameters[.maxAge] {
            guard let duration = parseDuration(value), HistoryBounds.ages.contains(duration.milliseconds)
            else {
                throw Problem(
                    .badDuration, "max_age must be a duration from 0 to 87600h, not '\(readable(value))'"
                ).with("parameter", .text("max_age"))
            }
            command.maximumAge = duration.milliseconds
        }
        command.minimumRevisions = try parameters.number(.minRevisions, in: HistoryBounds.revisions)
        command.maximumRevisions = try parameters.number(.maxRevisions, in: HistoryBounds.revisions)
        command.maximumBytes = try parameters.number(.maxBytes, in: HistoryBounds.bytes)
        guard !command.isEmpty else {
            throw Problem(
                .badRequest,
                "nothing to change: set max_age, min_revisions, max_revisions or max_bytes")
        }
        return .write(try write(.operation(.coordinate(.history(command))), .compaction, request))
    }

    /// Renders the response to a change of the retention settings.
    func render(
        _ bounds: HistoryBounds, plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        writeResponse(plan, revision: context.revision, context: context) { json in write(bounds, to: &json) }
    }

    /// Renders the retention settings and the current size of the revision history.
    func renderCompaction(
        _ keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            write(keyspace.historyBounds, to: &json)
            json.field("revision", keyspace.revision.rawValue)
            json.field("compact_revision", keyspace.compactRevision.rawValue)
            if let oldest = keyspace.oldestTime { json.field("oldest_time", oldest.rfc3339) }
            json.field("time", keyspace.lastTime.rfc3339)
            json.field("changes", keyspace.changeCount)
            json.field("old_versions", keyspace.historyCount)
            json.field("old_bytes", keyspace.historyBytes)
            json.endObject()
        }
        .tagged(as: Setting(.compaction), in: keyspace)
    }

    private func write(_ bounds: HistoryBounds, to json: inout JSONWriter) {
        json.name("history")
        json.beginObject()
        json.field("max_age_ms", bounds.maximumAge)
        json.field("min_revisions", bounds.minimumRevisions)
        json.field("max_revisions", bounds.maximumRevisions)
        json.field("max_bytes", bounds.maximumBytes)
        json.endObject()
    }
}
