// `GET /diff`: the changes to a key range between two revisions.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let diffs: [RouteEntry] = [
        RouteEntry(
            "compareKeys", .get, "/diff", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [.from, .to, .keys, .meta, .limit, .cursor, .explain]
        ) { api, request throws(Problem) in
            try api.planDiff(request)
        }
        // The cursor replaces the required `from`, so the request cannot be parsed without it.
        .sharded(.byRange)
        .errors(.badKey, .compacted)
    ]
    .scope(.namespace)
}

/// A query for the changes between two revisions.
public struct DiffQuery: Sendable {
    let range: KeyRange
    let from: HistoryPoint
    /// The end of the diff; nil means the current revision.
    let to: HistoryPoint?
    let limit: Int
    /// Lists only keys after this one.
    let after: [UInt8]?
    let withValues: Bool
    /// Whether versions include their content type and Consul flags.
    let withMetadata: Bool
    let link: PageLink

    /// Returns a hash of the diff's query. Page cursors include it, so that a cursor cannot be used with a
    /// different query.
    static func fingerprint(_ range: KeyRange, withValues: Bool) -> UInt64 {
        var writer = ByteWriter()
        writer.string("diff")
        writer.sized(range.start)
        writer.bool(range.end != nil)
        writer.sized(range.end ?? [])
        writer.bool(withValues)
        return fnv1a(writer.bytes)
    }
}

extension HTTPAPI {
    /// Parses a request such as `GET /diff?prefix=a/&from=17&to=42`.
    func planDiff(_ request: RequestContext) throws(Problem) -> Plan {
        let parameters = request.parameters
        let range = try range(parameters).range
        let withValues = try !parameters.flag(.keys)
        var (from, to) = (try parameters.historyPoint(.from), try parameters.historyPoint(.to))
        var after: [UInt8]?
        if let cursor = parameters[.cursor] {
            try parameters.reject(.from, .to, with: .cursor)
            let fingerprint = DiffQuery.fingerprint(range, withValues: withValues)
            guard let position = CursorPosition(cursor, of: fingerprint),
                case .difference(let start, let key) = position.anchor
            else {
                throw parameters.invalid(.cursor, cursor, "must be the 'next' value from the same diff")
            }
            (from, to, after) = (.revision(start), .revision(position.revision), key)
        }
        guard let from else {
            throw Problem(
                .badRequest,
                "the from parameter is required: a revision or a timestamp; the to parameter defaults to now"
            ).with("parameter", .text("from"))
        }
        let query = DiffQuery(
            range: range, from: from, to: to, limit: try limit(parameters) ?? settings.limits.pageCount,
            after: after, withValues: withValues, withMetadata: try parameters.flag(.meta),
            link: PageLink(request.http))
        return .read(
            ReadPlan(
                target: .difference(query), freshness: try freshness(parameters), wait: nil,
                traits: request.traits))
    }

    func render(
        _ query: DiffQuery, keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        do throws(Problem) {
            let to = try query.to.map { (to) throws(Problem) in
                try revision(to, of: .to, keyspace, context)
            }
            let end = to ?? keyspace.revision
            let start = try revision(query.from, of: .from, keyspace, context)
            guard start <= end else {
                throw Problem(
                    .badRequest, "from (revision \(start)) must not be later than to (revision \(end))"
                )
                .with("parameter", .text("from"))
            }
            let page = try keyspace.differences(
                in: query.range, from: start, to: end, limit: query.limit, after: query.after
            ).orProblem()
            let times = (keyspace.time(of: start), keyspace.time(of: end))
            return render(page, query, (start, times.0), (end, times.1), traits: traits, context: context)
        } catch {
            return problem(error, traits: traits, context: context)
        }
    }

    private func render(
        _ page: DifferencePage, _ query: DiffQuery, _ from: (revision: Revision, time: WallTime?),
        _ to: (revision: Revision, time: WallTime?), traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        let items = page.items.page(bytes: min(settings.limits.pageBytes, context.reservedBytes)) {
            item, escapes in
            [item.old, item.new].reduce(0) {
                $0 + ($1?.responseBytes(withValue: query.withValues, countsEscapes: escapes) ?? 0)
            }
        }
        var next: String?
        if page.more || items.count < page.items.count, let last = items.last {
            next = CursorPosition(
                revision: to.revision, anchor: .difference(from: from.revision, after: last.key)
            ).token(for: DiffQuery.fingerprint(query.range, withValues: query.withValues))
        }
        var response = json(revision: to.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("from", from.revision.rawValue)
            if let time = from.time { json.field("from_time", time.rfc3339) }
            json.field("to", to.revision.rawValue)
            if let time = to.time { json.field("to_time", time.rfc3339) }
            json.field("revision", to.revision.rawValue)
            json.field("count", items.count)
            json.name("items")
            json.beginArray()
            for item in items { write(item, of: query, to: &json) }
            json.endArray()
            if let next { json.field("next", next) }
            json.endObject()
        }
        if let next { response.addField("Link", query.link.next(next)) }
        return response
    }

    private func write(_ item: Difference, of query: DiffQuery, to json: inout JSONWriter) {
        json.beginObject()
        json.field("type", item.kind.rawValue)
        json.bytesField("key", item.key)
        json.field("revision", item.revision.rawValue)
        if let time = item.time { json.field("time", time.rfc3339) }
        if let new = item.new { writeVersion(new, of: query, to: &json) }
        if let old = item.old {
            json.name("old")
            json.beginObject()
            json.field("revision", old.modRevision.rawValue)
            writeVersion(old, of: query, to: &json)
            json.endObject()
        }
        json.endObject()
    }

    private func writeVersion(_ row: Row, of query: DiffQuery, to json: inout JSONWriter) {
        json.field("create_revision", row.createRevision.rawValue)
        json.field("version", row.version)
        if let lease = row.lease { json.field("lease", lease) }
        if query.withValues { json.bytesField("value", row.value) }
        guard query.withMetadata else { return }
        if let type = row.type { json.field("content_type", type) }
        let flags: UInt64 = row.attributes.flags
        if flags != 0 { json.field("flags", flags) }
    }
}
