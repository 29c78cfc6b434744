import JSON
import ParleyClient

/// Reads all keys of a cluster page by page, and the later changes of the keys that it has read.
///
/// Together they are the state at ``revision``. That revision can advance between pages, so a long copy
/// does not need a long history.
struct KeyReader {
    private static let pageBytes = 3 << 20, maxPageKeys: Int64 = 10_000
    /// A batch of changes ends after the watch response that makes it this large.
    private static let changeBytes = 16 << 20

    private let client: GatewayClient
    private(set) var revision: Int64
    /// The start of the next page; nil after the last.
    private var cursor: [UInt8]? = [0]
    private var pageKeys: Int64 = 32

    init(_ client: GatewayClient, at revision: Int64) { (self.client, self.revision) = (client, revision) }

    mutating func nextPage() throws -> [EtcdKeyValue]? {
        guard let start = cursor else { return nil }
        let response: JSONValue
        do {
            response = try client.call(
                "/kv/range",
                [
                    "key": .base64(start), "range_end": .unbounded, "limit": .int64(pageKeys),
                    "revision": .int64(revision),
                ])
        } catch let error as GatewayError where error.code == .resourceExhausted && pageKeys > 1 {
            pageKeys = max(1, pageKeys / 16)
            return try nextPage()
        }
        let page = (response.items("kvs") ?? []).map(EtcdKeyValue.init)
        cursor = response["more"]?.bool == true ? page.last.map { $0.key + [0] } : nil
        let fitting = Self.pageBytes * page.count / page.reduce(1) { $0 + $1.byteCount }
        pageKeys = max(1, min(Int64(fitting), 4 * pageKeys, Self.maxPageKeys))
        return page
    }

    /// Advances towards `target`, and returns the last change of each key on the way.
    mutating func changes(upTo target: Int64) throws -> [EtcdKeyValue] {
        try client.withRetries {
            try requireHistory()
            var (changes, bytes, reached) = ([[UInt8]: EtcdKeyValue](), 0, revision)
            var reason = ""
            let watch = JSONValue.message([
                "key": .unbounded, "range_end": .unbounded, "start_revision": .int64(revision + 1),
                "fragment": .bool(true),
            ])
            // Each revision changes a key, and a response has whole revisions. It comes in fragments, because
            // the gateway of older versions fails on messages over 4 MiB.
            try client.stream("/watch", ["create_request": watch]) { response in
                for event in response.items("events") ?? [] {
                    let change = EtcdKeyValue(event["kv"] ?? .null)
                    (reached, bytes) = (change.modRevision, bytes + change.byteCount)
                    if cursor.map(change.key.lexicographicallyPrecedes) ?? true {
                        changes[change.key] = change
                    }
                }
                if response["fragment"]?.bool == true { return true }
                reason = response.text("cancel_reason") ?? ""
                return response["canceled"]?.bool != true && reached < target && bytes < Self.changeBytes
            }
            // Older versions of etcd silently omit the deletions of the compacted revision itself.
            try requireHistory()
            guard reached > revision else {
                throw client.failure(.unavailable, "the watch was cancelled: \(reason)")
            }
            revision = reached
            return Array(changes.values)
        }
    }

    private func requireHistory() throws {
        try client.call(
            "/kv/range", ["key": .unbounded, "count_only": .bool(true), "revision": .int64(revision)])
    }
}
