import HTTP
import JSON
import Primitives
import Store
import Watches

/// Merges the shards' lists in key order. It reads each shard in small pages, all at the revision of that
/// shard's first page.
final class ListMerger: GroupableMerger {
    /// What is listed.
    struct Query {
        /// Identifies the list in page tokens.
        let fingerprint: UInt64
        /// Nil for a stream of all keys.
        let limit: Int?
        /// Whether the list has keys, rather than named resources such as locks.
        var listsKeys = false, hasDelimiter = false, isDescending = false
        var nameField: String = "name"
        let link: PageLink
    }

    /// The position of a page: the revision of each shard, and the last key of the previous page.
    struct Cursor {
        let revisions: [Revision], key: [UInt8]
    }

    private struct Entry {
        let key: [UInt8], json: JSONValue, isPrefix: Bool
    }

    private struct Shard {
        var revision = Revision.zero
        /// The entries that have not been merged, the first one last.
        var entries: [Entry] = []
        /// The token and size of the shard's next page.
        var token: String?, pageSize: Int
        var isExhausted = false
        /// The memory of the page that the entries are from.
        var pageBytes: Int = 0
        var response = ShardResponse()
    }

    /// Limits a shard's page, so that the pages of all shards fit in memory together.
    static let pageBytesHeader = "parley-page-bytes"
    private static let entriesPerStep = 1_000
    static let maxShardPageBytes: Int = 256 << 10
    /// A page has at least one value, which may be this large.
    private static let shardResponseBytes: Int = 3 << 19
    /// The memory of a parsed entry besides its text.
    private static let entryBytes: Int = 512
    /// An item exists this many times while its page is rendered and queued.
    private static let itemCopies: Int = 3

    private let context: MergeContext
    private let query: Query
    private let cursor: Cursor?
    private var shards: [Shard]
    /// The shards whose next page must be requested, and the number that are in flight.
    private var starved: [Int], awaited = 0
    /// The shards that have entries, the one with the first entry last.
    private var order: [Int] = []
    private var problem: Problem?
    private var (items, prefixes): ([[UInt8]], [JSONValue]) = ([], [])
    private var lastKey: [UInt8]?
    private var byteCount = 0
    private var pageBytes: Int = 0
    private var hasBegun = false

    init(_ query: Query, after cursor: Cursor?, _ context: MergeContext) {
        (self.query, self.context, starved) = (query, context, Array(context.shards))
        self.cursor = cursor
        let limit = query.limit ?? context.api.settings.limits.maximumPageCount
        let size = min(limit, limit * 5 / 4 / context.sharding.count + 8)
        shards = context.shards.map { index in
            let position = cursor.map { CursorPosition(revision: $0.revisions[index], anchor: .key($0.key)) }
            return Shard(token: position?.token(for: query.fingerprint), pageSize: size)
        }
    }

    var bufferedBytes: Int { pageBytes + byteCount * Self.itemCopies }
    var paging: MergePaging? {
        MergePaging(responseBytes: Self.shardResponseBytes, isExport: query.limit == nil)
    }

    var isGroupable: Bool { true }
    func cursorRevision(of shard: Int) -> Revision { cursor?.revisions[shard] ?? .zero }

    func receive(_ result: GroupResponse.Result, from shard: Int) {
        guard case .body(let body) = result else {
            return fail(Problem(.internal, "the list is not valid JSON"), from: shard)
        }
        receive(head: nil, body: body, isLast: true, from: shard)
    }

    func endEarly() -> HTTP.Response? {
        query.limit != nil && byteCount >= Self.maxShardPageBytes ? page(hasMore: true) : nil
    }

    func fail(_ problem: Problem, from shard: Int) {
        self.problem = self.problem ?? context.attribute(problem, to: shard)
    }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from index: Int) {
        shards[index].response.append(head: head, body: body, isLast: isLast)
        guard isLast else { return }
        let response = shards[index].response
        shards[index].response = ShardResponse()
        guard response.problem == nil, let page = response.json else {
            return fail(response.problem ?? Problem(.internal, "the list is not valid JSON"), from: index)
        }
        awaited -= 1
        let name = query.listsKeys ? "key" : query.nameField
        let items = (page["items"]?.elements ?? []).map {
            Entry(key: Self.bytes(name, of: $0), json: $0, isPrefix: false)
        }
        let prefixes = (page["common_prefixes"]?.elements ?? []).map {
            Entry(
                key: $0.string.map { Array($0.utf8) } ?? Self.bytes("prefix", of: $0), json: $0,
                isPrefix: true)
        }
        shards[index].entries =
            prefixes.isEmpty ? items.reversed() : (items + prefixes).sorted { precedes($1.key, $0.key) }
        // Parsing has undone the escapes, which can be most of a large value's text.
        let value: String? = items.count == 1 ? items[0].json["value"]?.string : nil
        let text: Int = value.map { $0.utf8.count + 2 * items[0].key.count } ?? response.body.count
        shards[index].pageBytes = text + shards[index].entries.count * Self.entryBytes
        pageBytes += shards[index].pageBytes
        shards[index].token = page["next"]?.string
        shards[index].isExhausted = shards[index].token == nil
        shards[index].pageSize = min(shards[index].pageSize * 2, query.limit ?? 1_000, 1_000)
        if query.listsKeys { shards[index].revision = Revision(page["revision"]?.unsigned ?? 0) }
        enqueue(index)
    }

    func next() -> MergeStep? {
        if let problem {
            return hasBegun
                ? .abort(context.api.line(problem, .lines, context: nil)) : context.respond(problem)
        }
        for _ in 0..<Self.entriesPerStep {
            let isFull = items.count + prefixes.count == query.limit || byteCount >= maxBytes
            if isFull, query.limit != nil {
                return .respond(page(hasMore: !order.isEmpty || !starved.isEmpty))
            }
            if let index = starved.popLast() { return request(index) }
            guard awaited == 0 else { return nil }
            if query.limit == nil, let step = streamStep(isFull: isFull) { return step }
            guard let index = order.popLast() else { return .respond(page(hasMore: false)) }
            take(from: index)
        }
        return .pause
    }

    private var maxBytes: Int {
        query.limit == nil ? 64 << 10 : min(context.api.settings.limits.pageBytes, 16 << 20)
    }

    private func streamStep(isFull: Bool) -> MergeStep? {
        guard hasBegun else {
            hasBegun = true
            return .begin(context.streamHead())
        }
        guard isFull || order.isEmpty else { return nil }
        defer { (items, byteCount) = ([], 0) }
        return order.isEmpty ? .end(lines) : .write(lines)
    }

    private func request(_ index: Int) -> MergeStep {
        awaited += 1
        let bytes = min(Self.maxShardPageBytes, context.api.settings.limits.pageBytes / 4 / shards.count)
        var parameters: [(name: String, value: String?)] = [
            ("limit", "\(shards[index].pageSize)"), ("cursor", shards[index].token),
        ]
        // A token has the revision that the time selected for the shard's first page.
        if shards[index].token != nil { parameters.append(("at", nil)) }
        let request = context.request.replacingParameters(parameters)
            .replacingFields([(Self.pageBytesHeader, "\(bytes)")])
        return .request(request, shard: index)
    }

    private func take(from index: Int) {
        let entry = shards[index].entries.removeLast()
        enqueue(index)
        // Several shards may have keys under the same prefix.
        guard entry.key != lastKey else { return }
        lastKey = entry.key
        if entry.isPrefix { return prefixes.append(entry.json) }
        items.append(entry.json.serialized())
        byteCount += items[items.count - 1].count
    }

    /// Sorts a shard into the merge order by its next entry, or schedules its next page.
    private func enqueue(_ index: Int) {
        guard let key = shards[index].entries.last?.key else {
            pageBytes -= exchange(&shards[index].pageBytes, with: 0)
            if !shards[index].isExhausted { starved.append(index) }
            return
        }
        var (low, high) = (0, order.count)
        while low < high {
            let middle = (low + high) / 2
            if precedes(key, shards[order[middle]].entries.last?.key ?? []) {
                low = middle + 1
            } else {
                high = middle
            }
        }
        order.insert(index, at: low)
    }

    private func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        query.isDescending ? b.lexicographicallyPrecedes(a) : a.lexicographicallyPrecedes(b)
    }

    private static func bytes(_ name: String, of json: JSONValue) -> [UInt8] {
        json[name]?.string.map { Array($0.utf8) }
            ?? json[name + "_b64"]?.string.flatMap { Base64.decode(Array($0.utf8)) } ?? []
    }

    // MARK: Responses

    private var lines: [UInt8] {
        var json = JSONWriter(continuing: items.flatMap { $0 + [UInt8(ascii: "\n")] })
        for prefix in prefixes {
            json.beginObject()
            json.bytesField(
                "common_prefix", prefix.string.map { Array($0.utf8) } ?? Self.bytes("prefix", of: prefix))
            json.endObject()
            json.lineEnd()
        }
        return json.take()
    }

    private func page(hasMore: Bool) -> HTTP.Response {
        let next = (hasMore ? lastKey : nil).map {
            Cursor(revisions: shards.map(\.revision), key: $0).token(for: query.fingerprint)
        }
        var response: HTTP.Response
        if query.listsKeys, context.traits.flags.contains(.lines) {
            response = context.streamHead()
            response.body = lines
        } else {
            response = context.json { writePage(next: next, to: &$0) }
        }
        if let next { response.addField("Link", query.link.next(next)) }
        response.prefixLinks(with: "/ns/\(context.namespace)")
        return response
    }

    private func writePage(next: String?, to json: inout JSONWriter) {
        if query.listsKeys {
            json.field("position", context.position(after: shards.map(\.revision.rawValue)).description)
            json.field("count", items.count + prefixes.count)
        }
        json.name("items")
        json.beginArray()
        for item in items {
            if context.traits.flags.contains(.pretty), let value = try? JSONValue(parsing: item) {
                json.value(value)
            } else {
                json.raw(item)
            }
        }
        json.endArray()
        if query.hasDelimiter {
            json.name("common_prefixes")
            json.value(.array(prefixes))
        }
        if let next { json.field("next", next) }
    }
}

extension ListMerger.Cursor {
    /// Distinguishes these tokens from those of ``CursorPosition``.
    private static let version: UInt8 = 2

    /// Returns nil if the token is invalid, or belongs to another list.
    init?(_ token: [UInt8], of fingerprint: UInt64, shards count: Int) {
        var reader = ByteReader(Base64.decode(token, .urlSafe) ?? [])
        do {
            guard try reader.byte() == Self.version, try reader.fixed(UInt64.self) == fingerprint else {
                return nil
            }
            revisions = try (0..<count).map { _ in try reader.counter() }
            key = Array(try reader.sized())
            try reader.expectEnd()
        } catch { return nil }
    }

    func token(for fingerprint: UInt64) -> String {
        var writer = ByteWriter()
        writer.byte(Self.version)
        writer.fixed(fingerprint)
        for revision in revisions { writer.counter(revision) }
        writer.sized(key)
        return Base64.text(writer.bytes, .urlSafe)
    }
}
