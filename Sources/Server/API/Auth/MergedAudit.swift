// Each node has only the audit records of the requests that it has served, so a list merges one page of each.

package import HTTP
import JSON
package import Primitives
import Store
import Watches

/// What one node is asked for.
package struct AuditPageRequest: Sendable, Equatable {
    package let query: AuditQuery
    /// Whether the oldest records after ``AuditQuery/after`` are wanted, instead of the newest.
    package let isForward: Bool
    package let limit: Int
    package let maxBytes: Int

    package var encoded: [UInt8] {
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.field("user", query.user)
        json.field("namespace", query.namespace)
        json.field("after", query.after?.description)
        if let key = query.key {
            var text: [UInt8] = []
            PercentEncoding.encode(key, into: &text)
            json.bytesField("key", text)
        }
        json.field("forward", isForward)
        json.field("limit", limit)
        json.field("bytes", maxBytes)
        json.endObject()
        return json.take()
    }
}

extension AuditPageRequest {
    package init?(decoding text: ArraySlice<UInt8>) {
        guard let json = try? JSONValue(parsing: text), let limit = json["limit"]?.integer,
            1...1_000 ~= limit, let bytes = json["bytes"]?.integer
        else { return nil }
        var query: AuditQuery = AuditQuery(
            user: json["user"]?.string, after: json["after"]?.string.flatMap { TransitionID($0) })
        query.namespace = json["namespace"]?.string
        query.key = json["key"]?.string.flatMap { PercentEncoding.decode(ArraySlice($0.utf8)) }
        self.init(
            query: query, isForward: json["forward"]?.bool == true, limit: Int(limit), maxBytes: Int(bytes))
    }
}

/// One node's response to an ``AuditPageRequest``.
package struct AuditPage: Sendable {
    /// Why a node lacks earlier records.
    package enum Cause: String, Sendable {
        case start, overflow
        /// The node has them, but they exceed its share of the list.
        case size
    }

    /// The matching records, oldest first. One more than the limit shows that the page is cut.
    package var records: [AuditRecord] = []
    /// The page lacks no record after this time, unless it is cut.
    package var since: (time: WallTime, cause: Cause)
    /// The node's newest record, whether or not it matches.
    package let last: TransitionID
    /// Whether records after the requested ID are gone.
    package var hasMissed: Bool = false

    package init(since time: WallTime, _ cause: Cause, last: TransitionID) {
        since = (time, cause)
        self.last = last
    }

    package func encoded(for request: AuditPageRequest, _ api: HTTPAPI) -> [UInt8] {
        var lines: [(time: WallTime, text: [UInt8])] = []
        var (bytes, since): (Int, (time: WallTime, cause: Cause)) = (0, self.since)
        for record in (request.isForward ? records : records.reversed()).prefix(request.limit) {
            guard lines.isEmpty || bytes < request.maxBytes else {
                if !request.isForward { since = (max(since.time, record.time), .size) }
                break
            }
            lines.append((record.time, api.line(of: record, .lines)))
            bytes += lines[lines.count - 1].text.count
        }
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.name("records")
        json.beginArray()
        for line in request.isForward ? lines : lines.reversed() {
            json.beginArray()
            json.number(line.time.milliseconds)
            json.raw(line.text)
            json.endArray()
        }
        json.endArray()
        json.field("since", since.time.rfc3339)
        json.field("cause", since.cause.rawValue)
        json.field("last", last.description)
        json.field("missed", hasMissed)
        json.field("more", lines.count < records.count)
        json.endObject()
        return json.take()
    }
}

/// The records of several nodes in time order. It never holds more than its limit and one page.
package struct MergedAudit {
    private struct Entry {
        let node: String
        let milliseconds: Int64
        let record: JSONValue

        var revision: UInt64? { record["revision"]?.unsigned }
    }

    private enum Source {
        case page(since: String, cause: String, last: String, count: Int, hasMore: Bool)
        case missing(reason: String)
    }

    /// The pages of all nodes together, and the least that each may have.
    private static let maxBytes: Int = 4 << 20, minPageBytes: Int = 8 << 10
    /// Within this time, revisions order the changes of a key, because the nodes' clocks differ. Further
    /// apart, they may belong to different namespaces of one name.
    private static let maxSkewMilliseconds: Int64 = 60_000

    private let plan: AuditPlan
    private let limit: Int
    private var sources: [String: Source] = [:]
    private var entries: [Entry] = []
    private var hasMore: Bool = false
    private var hasMissed: Bool = false
    /// The names of former members, whose records have left with them.
    package var removed: [String] = []

    package init(_ plan: AuditPlan, limit: Int, nodes: [String]) {
        self.plan = plan
        self.limit = limit
        for node in nodes { recordFailure(of: node, "did not respond") }
    }

    /// Parses `NODE:ID,…`.
    static func parse(cursor text: String) -> [String: TransitionID]? {
        var cursor: [String: TransitionID] = [:]
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let colon = part.lastIndex(of: ":"),
                let id = TransitionID(String(part[colon...].dropFirst()))
            else { return nil }
            cursor[String(part[..<colon])] = id
        }
        return cursor
    }

    package func request(to node: String) -> AuditPageRequest {
        var query: AuditQuery = plan.query
        query.after = plan.cursor?[node]
        return AuditPageRequest(
            query: query, isForward: plan.cursor != nil, limit: limit,
            maxBytes: max(Self.minPageBytes, Self.maxBytes / sources.count))
    }

    package mutating func recordFailure(of node: String, _ reason: String) {
        sources[node] = .missing(reason: reason)
    }

    /// Adds an encoded ``AuditPage``.
    package mutating func add(_ body: [UInt8], from node: String) {
        guard let page = try? JSONValue(parsing: body), let pairs = page["records"]?.elements,
            let since = page["since"]?.string, let cause = page["cause"]?.string,
            let last = page["last"]?.string
        else { return recordFailure(of: node, "sent an invalid response") }
        let isCut: Bool = page["more"]?.bool == true
        sources[node] = .page(since: since, cause: cause, last: last, count: pairs.count, hasMore: isCut)
        hasMissed = hasMissed || page["missed"]?.bool == true
        // A node's own order is kept even where its clock has stepped, because a cursor relies on it.
        var (merged, rest): ([Entry], ArraySlice<Entry>) = ([], entries[...])
        for pair in pairs {
            let entry: Entry = Entry(
                node: node, milliseconds: pair[0]?.integer ?? 0, record: pair[1] ?? .null)
            while let next = rest.first, (next.milliseconds, next.node) < (entry.milliseconds, node) {
                merged.append(rest.removeFirst())
            }
            merged.append(entry)
        }
        merged += rest
        hasMore = hasMore || isCut || merged.count > limit
        entries = Array(plan.cursor == nil ? merged.suffix(limit) : merged.prefix(limit))
    }

    /// Where the next list continues, so that it repeats and skips nothing.
    private var cursor: String {
        let listed: [String: [Entry]] = Dictionary(grouping: entries, by: \.node)
        var parts: [String] = []
        for (node, source) in sources {
            let own: [Entry] = listed[node] ?? []
            var id: String? = own.last?.record["id"]?.string ?? plan.cursor?[node]?.description
            if case .page(_, _, let last, let count, let isCut) = source,
                plan.cursor == nil || !isCut && own.count == count
            {
                id = last
            }
            if let id { parts.append("\(node):\(id)") }
        }
        return parts.sorted().joined(separator: ",")
    }

    private var records: [JSONValue] {
        var ordered: [Entry] = entries
        guard plan.query.key != nil else { return ordered.map(\.record) }
        let revisions: [Int] = ordered.indices.filter { ordered[$0].revision != nil }
        for end in revisions.indices.dropFirst() {
            for index in (1...end).reversed() {
                let (first, second): (Entry, Entry) = (
                    ordered[revisions[index - 1]], ordered[revisions[index]]
                )
                guard first.revision ?? 0 > second.revision ?? 0,
                    first.record["namespace"] == second.record["namespace"],
                    second.milliseconds - first.milliseconds < Self.maxSkewMilliseconds
                else { break }
                ordered.swapAt(revisions[index - 1], revisions[index])
            }
        }
        return ordered.map(\.record)
    }

    package func response(_ api: HTTPAPI, context: ResponseContext) -> HTTP.Response {
        api.json(revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.value(.array(records))
            json.name("nodes")
            json.beginArray()
            for (node, source) in sources.sorted(by: { $0.key < $1.key }) {
                json.beginObject()
                json.field("name", node)
                switch source {
                case .page(let since, let cause, _, _, _):
                    json.field("since", since)
                    json.field("cause", cause)
                case .missing(let reason): json.field("missing", reason)
                }
                json.endObject()
            }
            json.endArray()
            if !removed.isEmpty { json.field("removed", removed) }
            json.field("cursor", cursor)
            if hasMore { json.field("more", true) }
            if hasMissed { json.field("missed", true) }
            json.endObject()
        }
    }
}
