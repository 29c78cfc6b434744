public import JSON
public import Primitives

/// A precondition of a put or delete.
public enum Condition: Sendable, Equatable {
    /// The key was last changed at this revision.
    case revision(Revision)
    /// The key does not exist.
    case absent

    var header: (name: String, value: String) {
        switch self {
        case .revision(let revision): ("If-Match", "\"\(revision)\"")
        case .absent: ("If-None-Match", "*")
        }
    }
}

/// The consistency level of a read.
public enum Consistency: String, Sendable, CaseIterable {
    /// The read sees every write that completed before it began.
    case linearizable
    /// The read is served from the node's local state, which may be out of date.
    case stale
}

/// The result of a put.
public struct PutResult: Sendable {
    /// The store revision that the put created.
    public var revision: Revision
    /// Whether the key is new.
    public var created: Bool
    /// How many times the key was put since it was created.
    public var version: UInt64
    /// The raw response body.
    public var body: [UInt8]
}

/// The result of reading a key.
public struct GetResult: Sendable {
    /// The value, byte for byte.
    public var value: [UInt8]
    /// The revision of the key's last change.
    public var revision: Revision?
    /// The raw response body: JSON if metadata was requested, otherwise the value.
    public var body: [UInt8]
    /// The parsed response, if metadata was requested.
    public var metadata: JSONValue?
}

/// One item of a key listing.
public struct ListedItem: Sendable {
    /// The key.
    public var key: [UInt8]
    /// The value; nil if only keys were requested.
    public var value: [UInt8]?
    /// The revision of the key's last change, if the response includes it.
    public var revision: Revision?
}

/// One page of a key listing.
public struct ListPage: Sendable {
    /// The items in key order.
    public var items: [ListedItem]
    /// The cursor of the next page; nil on the last page.
    public var next: String?
    /// The store revision at which every page of the listing is read.
    public var revision: Revision?
    /// The raw response body.
    public var body: [UInt8]
    /// The items as JSON, as the node returned them.
    public var rows: [JSONValue]
}

extension ClusterClient {
    /// Stores a value under a key. `fences` lists the lock fencing tokens that must still be valid, in the
    /// format of the `fence` query parameter.
    ///
    /// Without a condition or fences, the request gets an idempotency key, so it can be retried after an
    /// unknown outcome and is still applied once.
    public mutating func put(
        _ key: [UInt8], _ value: [UInt8], if condition: Condition? = nil, under lease: KeyLease? = nil,
        fences: String? = nil
    ) throws(ClientError) -> PutResult {
        var request = ParleyRequest(
            "PUT", ParleyRequest.keyPath(key), query: (lease.map { [$0.query] } ?? []) + Self.query(fences),
            headers: [("Content-Type", "application/octet-stream")], body: value)
        if let condition {
            request.headers.append(condition.header)
        } else if fences == nil {
            let (high, low) = (UInt64.random(in: 0 ... .max), UInt64.random(in: 0 ... .max))
            request.headers.append(
                ("Idempotency-Key", "put-" + hexadecimal(high, digits: 16) + hexadecimal(low, digits: 16)))
            if isPlanted(.repeatsPutUnkeyed) { request.headers.removeLast() }
            request.isIdempotent = true
        }
        let response = try sendChecked(request)
        let json = try response.json()
        return PutResult(
            revision: Revision(try json.requiredNumber("revision", in: response)),
            created: response.status == 201,
            version: json.number("version") ?? 0, body: response.body)
    }

    /// Reads a key; nil if it does not exist. `revision` or `instant` (RFC 3339) selects a past state of the
    /// store.
    public mutating func get(
        _ key: [UInt8], consistency: Consistency = .linearizable, at revision: Revision? = nil,
        instant: String? = nil, metadata: Bool = false
    ) throws(ClientError) -> GetResult? {
        var query: [(name: String, value: String?)] = []
        if consistency != .linearizable { query.append(("consistency", consistency.rawValue)) }
        if let revision { query.append(("rev", "\(revision)")) }
        if let instant { query.append(("at", instant)) }
        if metadata { query.append(("meta", nil)) }
        let response = try perform(ParleyRequest("GET", ParleyRequest.keyPath(key), query: query))
        guard (200..<300).contains(response.status) else {
            let problem = Problem(response)
            if problem.status == 404 && problem.code == "key_not_found" { return nil }
            throw .refused(problem)
        }
        guard metadata else {
            return GetResult(
                value: response.body, revision: response.integerHeader("etag").map(Revision.init),
                body: response.body)
        }
        let json = try response.json()
        return GetResult(
            value: json.bytes("value") ?? [], revision: json.number("revision").map(Revision.init),
            body: response.body, metadata: json)
    }

    /// Deletes a key. Returns the number of deleted keys (0 or 1) and the raw response body.
    public mutating func delete(
        _ key: [UInt8], if condition: Condition? = nil, fences: String? = nil
    ) throws(ClientError) -> (count: UInt64, body: [UInt8]) {
        let response = try sendChecked(
            ParleyRequest(
                "DELETE", ParleyRequest.keyPath(key), query: Self.query(fences),
                headers: condition.map { [$0.header] } ?? []))
        return (try response.json().requiredNumber("deleted", in: response), response.body)
    }

    /// Runs a transaction, given as the JSON body of `POST /txn`. It is not retried if it may have been
    /// applied.
    public mutating func transact(
        _ json: [UInt8], isDryRun: Bool = false, fences: String? = nil
    ) throws(ClientError) -> ParleyResponse {
        try sendChecked(
            ParleyRequest(
                "POST", "/txn", query: (isDryRun ? [("dry_run", nil)] : []) + Self.query(fences),
                headers: [("Content-Type", "application/json")], body: json))
    }

    private static func query(_ fences: String?) -> [(name: String, value: String?)] {
        fences.map { [("fence", $0)] } ?? []
    }

    /// Returns one page of the keys with `prefix`. `cursor` is the previous page's ``ListPage/next``.
    public mutating func list(
        prefix: [UInt8], keysOnly: Bool = false, limit: Int, consistency: Consistency = .linearizable,
        cursor: String? = nil
    ) throws(ClientError) -> ListPage {
        var request = ParleyRequest("GET", "/kv?prefix=" + percentEncoded(prefix) + "&limit=\(limit)")
        if keysOnly { request.path += "&keys" }
        if consistency != .linearizable { request.path += "&consistency=\(consistency.rawValue)" }
        if let cursor { request.path += "&cursor=" + percentEncoded(Array(cursor.utf8)) }
        let response = try sendChecked(request)
        let json = try response.json()
        guard let rows = json.items("items") else {
            throw .malformed("the \"items\" field is missing", response.endpoint)
        }
        var items: [ListedItem] = []
        for row in rows {
            guard let key = row.bytes("key") else {
                throw .malformed("an item has no key", response.endpoint)
            }
            items.append(
                ListedItem(
                    key: key, value: keysOnly ? nil : row.bytes("value"),
                    revision: row.number("revision").map(Revision.init)))
        }
        return ListPage(
            items: items, next: json.text("next"), revision: json.number("revision").map(Revision.init),
            body: response.body, rows: rows)
    }
}
