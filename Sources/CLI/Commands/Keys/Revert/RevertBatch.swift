import JSON
import ParleyClient

/// Changes that one request applies, each only if its key is as it was when the plan was made.
struct RevertBatch: Sendable {
    /// Transactions cannot store a content type, flags or the largest values.
    enum Route {
        case transaction
        /// An import that only creates keys.
        case creation
        /// A conditional put of one key.
        case put
        /// A conditional import of one key, for what a put cannot store either.
        case line
    }

    private struct Group: Hashable {
        let route: Route
        let store: String?
    }

    /// The limit of a transaction, and of the keys that an import commits at once.
    private static let maxKeys: Int = 128
    /// Keeps a request below the size limit even if every byte needs a JSON escape.
    private static let maxBytes: Int = 256 << 10
    /// The longest key that fits in a path even if every byte needs an escape.
    private static let maxPathKeyBytes: Int = 30 << 10
    private static let maxPutBytes: Int = 3 << 19

    let route: Route
    /// The namespace or shard that takes the request; nil for `default`.
    let store: String?
    var changes: [KeyChange] = []
    private var byteCount: Int = 0

    /// Groups the changes that are not skipped.
    static func batches(of changes: [KeyChange]) -> [RevertBatch] {
        var batches: [RevertBatch] = []
        var open: [Group: Int] = [:]
        for change in changes where change.kind != .skipped {
            let group: Group = Group(route: route(of: change), store: change.store)
            // A transaction has the key twice.
            let size: Int = 2 * change.key.count + (change.target?.value.count ?? 0)
            var index: Int = open[group] ?? batches.count
            if index == batches.count || !batches[index].hasSpace(for: size) {
                index = batches.count
                open[group] = index
                // An import finds each key's shard, and only the whole namespace takes it.
                let store: String? =
                    group.route == .creation || group.route == .line
                    ? group.store.map { String($0.prefix { $0 != "." }) } : group.store
                batches.append(RevertBatch(route: group.route, store: store))
            }
            batches[index].changes.append(change)
            batches[index].byteCount += size
        }
        return batches
    }

    private init(route: Route, store: String?) {
        self.route = route
        self.store = store
    }

    private func hasSpace(for size: Int) -> Bool {
        route != .put && route != .line && changes.count < Self.maxKeys && byteCount + size <= Self.maxBytes
    }

    private static func route(of change: KeyChange) -> Route {
        if let target = change.target, target.flags != 0 { return .line }
        if change.kind == .added { return .creation }
        guard let target = change.target, target.contentType != nil || target.value.count > maxBytes else {
            return .transaction
        }
        return fitsInPath(change.key) && target.value.count <= maxPutBytes ? .put : .line
    }

    private static func fitsInPath(_ key: [UInt8]) -> Bool {
        key.count <= maxPathKeyBytes && !key.contains(0)
    }

    var request: ParleyRequest {
        var request: ParleyRequest =
            switch route {
            case .transaction: .json("POST", "/txn", transactionBody)
            case .creation, .line:
                ParleyRequest(
                    "POST", "/kv", query: [("mode", route == .creation ? "create" : "upsert")],
                    headers: [("Content-Type", "application/x-ndjson")], body: importBody)
            case .put:
                ParleyRequest(
                    "PUT", ParleyRequest.keyPath(changes[0].key),
                    query: [("if_rev", "\(changes[0].revision)")],
                    headers: [("Content-Type", changes[0].target?.contentType ?? Self.ignoredType)],
                    body: changes[0].target?.value)
            }
        // The conditions fail for a repetition.
        request.isIdempotent = true
        return request
    }

    /// A node stores no content type for this one, which is curl's default.
    private static let ignoredType: String = "application/x-www-form-urlencoded"

    private var transactionBody: [UInt8] {
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.name("if")
        json.beginArray()
        for change in changes {
            json.beginObject()
            json.bytesField("key", change.key)
            json.field("revision", change.revision)
            json.endObject()
        }
        json.endArray()
        json.name("then")
        json.beginArray()
        for change in changes {
            json.beginObject()
            json.name(change.target == nil ? "delete" : "put")
            json.beginObject()
            json.bytesField("key", change.key)
            if let target = change.target { json.bytesField("value", target.value) }
            json.endObject()
            json.endObject()
        }
        json.endArray()
        json.endObject()
        return json.take()
    }

    private var importBody: [UInt8] {
        var json: JSONWriter = JSONWriter()
        for change in changes {
            let value: [UInt8] = change.target?.value ?? []
            json.beginObject()
            json.bytesField("key", change.key)
            // Escapes could make a large value six times as long.
            if value.count > Self.maxBytes {
                json.name("value_b64")
                json.base64(value[...])
            } else {
                json.bytesField("value", value)
            }
            if let type = change.target?.contentType { json.field("content_type", type) }
            if let flags = change.target?.flags, flags != 0 { json.field("consul_flags", flags) }
            if route == .line { json.field("if_rev", change.revision) }
            json.endObject()
            json.lineEnd()
        }
        return json.take()
    }
}
