import CLISupport
import HTTP
import JSON
import ParleyClient
import Store

/// Plans the transactions on one namespace's keys: one for each document and shard.
struct KeyPlanner {
    private struct Write {
        let key: [UInt8]
        /// Nil deletes the key.
        var value: [UInt8]?
        /// The revision that the key must have; nil if it must be absent.
        var revision: UInt64?
        /// Nil for a record.
        var change: Change?
    }

    /// One operation of a transaction is left for the record.
    private static let maxKeys: Int = Store.Transaction.maxSteps - 1
    private static let maxBytes: Int = HTTP.Limits().body

    let cluster: Cluster
    let manifest: Manifest
    let layout: Layout
    let prunedOwners: Set<String>

    func steps() throws -> [Step] {
        var transactions: [String: [[Write]]] = [:]
        var owners: Set<String> = prunedOwners
        for document in manifest.documents where document.namespace == layout.name {
            let keys: [Resource] = document.resources.filter { $0.id.kind == .key }
            if !keys.isEmpty { try checkRecordsAreVisible(to: document) }
            for (store, keys) in Dictionary(grouping: keys, by: { layout.store(of: $0.id.bytes) }) {
                let writes: [Write] = try writes(of: keys, in: store, document)
                guard !writes.isEmpty else { continue }
                transactions[store, default: []].append(writes)
                if let owner = document.owner { owners.insert(owner) }
            }
        }
        let deletions: [String: [Write]] = Dictionary(grouping: try owners.sorted().flatMap(deletions)) {
            layout.store(of: $0.key)
        }
        return try layout.stores.flatMap { store -> [Step] in
            var batches: [[Write]] = transactions[store] ?? []
            let deleted: [Write] = deletions[store] ?? []
            // An obsolete record alone is no reason to write.
            guard !batches.isEmpty || deleted.contains(where: { $0.change != nil }) else { return [] }
            for deletion in deleted {
                if batches.last?.count ?? .max >= Store.Transaction.maxSteps { batches.append([]) }
                batches[batches.count - 1].append(deletion)
            }
            return try batches.map { try step($0, in: store) }
        }
    }

    /// Returns the declared keys that an owner outside the files has created, with that owner.
    func foreignKeys(besides owners: Set<String>) throws -> [(id: ResourceID, owner: String)] {
        guard manifest.resources.contains(where: { $0.id.kind == .key && $0.id.namespace == layout.name })
        else { return [] }
        var found: [(id: ResourceID, owner: String)] = []
        for record in try records(below: KeyRecord.prefix) where !owners.contains(record.owner) {
            for id in record.keys.prefix(Self.maxKeys).map({ ResourceID(.key, $0, in: layout.name) })
            where manifest.declared[id] != nil {
                if let item = try read(id, beside: record), record.owns(item) {
                    found.append((id, record.owner))
                }
            }
        }
        return found
    }

    /// A listing omits what the caller may not read, which would look as if there were nothing to prune.
    private func checkRecordsAreVisible(to document: Document) throws {
        guard let owner = document.owner, prunedOwners.contains(owner), !layout.isNew else { return }
        let resource: String = "kv:\(KeyRecord.prefix(of: owner))"
        let answer = try cluster.get(
            "/auth/check", query: [("action", "read"), ("resource", resource)], from: layout.name,
            tolerating: [Status.unauthorized])
        guard answer?.body["allowed"]?.text == "false" else { return }
        throw document.location.failure("permission_denied: pruning keys needs read=\(resource)*")
    }

    private func records(below prefix: String) throws -> [KeyRecord] {
        guard !layout.isNew else { return [] }
        let items: [Tree] = try cluster.list(
            Kind.key.path, query: [("prefix", prefix)], from: layout.name, tolerating: [Status.forbidden])
        return items.compactMap { KeyRecord($0) }
    }

    private func writes(of keys: [Resource], in store: String, _ document: Document) throws -> [Write] {
        var writes: [Write] = []
        for key in keys {
            let value: [UInt8] = Array((key.settings.text ?? "").utf8)
            let old: JSONValue? = try read(key.id)
            let isEqual: Bool = old?.bytes("value") == value
            guard !isEqual || old?.text("lease") != nil else { continue }
            guard writes.count < Self.maxKeys else {
                throw key.failure(
                    "a document's keys change in one transaction of at most \(Self.maxKeys): "
                        + "divide them among several documents")
            }
            let change: Change =
                isEqual
                ? Change(key.id, clearing: "lease")
                : Change(key: key.id, from: old?.bytes("value"), to: key.settings)
            writes.append(
                Write(key: key.id.bytes, value: value, revision: old?.number("revision"), change: change))
        }
        let created: [JSONValue] = writes.compactMap(\.change).filter { $0.action == .create }.map {
            .string($0.id.name)
        }
        guard let owner = document.owner, !created.isEmpty else { return writes }
        let name: [UInt8] = KeyRecord.newName(owner: owner, in: store, of: layout)
        return writes + [Write(key: name, value: JSONValue.array(created).serialized())]
    }

    /// Returns the keys to prune, each before its record, which is deleted once it owns nothing.
    private func deletions(of owner: String) throws -> [Write] {
        var writes: [Write] = []
        var seen: Set<ResourceID> = []
        for record in try records(below: KeyRecord.prefix(of: owner)) {
            var isNeeded: Bool = false
            for name in record.keys.prefix(Self.maxKeys) where !name.hasPrefix(KeyRecord.prefix) {
                let id: ResourceID = ResourceID(.key, name, in: layout.name)
                guard let item = try read(id, beside: record), record.owns(item) else { continue }
                if manifest.declared[id] != nil || !prunedOwners.contains(owner) {
                    isNeeded = true
                } else if seen.insert(id).inserted {
                    writes.append(
                        Write(key: id.bytes, revision: item.number("revision"), change: Change(deleting: id)))
                }
            }
            if !isNeeded { writes.append(Write(key: record.name, revision: record.revision)) }
        }
        return writes
    }

    /// Reading a key together with a record proves that they share a shard, and so their revisions. A forged
    /// record may also list invalid keys.
    private func read(_ id: ResourceID, beside record: KeyRecord? = nil) throws -> JSONValue? {
        guard !layout.isNew else { return nil }
        let gets: [JSONValue] = [id.bytes, record?.name].compactMap { $0 }.map { (key: [UInt8]) in
            let name: JSONValue = .string(String(decoding: key, as: UTF8.self))
            return .object([.init("get", .object([.init("key", name)]))])
        }
        var request: ParleyRequest = ParleyRequest(
            "POST", "/txn", json: JSONValue.object([.init("then", .array(gets))]).serialized())
        request.isIdempotent = true
        let response: ParleyResponse? = try cluster.send(
            request, to: layout.name,
            tolerating: record == nil ? [] : [Status.badRequest, Status.unprocessable])
        let item: JSONValue? = try response?.json()["results"]?[0]?["get"]
        return item == .null ? nil : item
    }

    private func step(_ writes: [Write], in store: String) throws -> Step {
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.name("if")
        json.beginArray()
        for write in writes {
            json.beginObject()
            json.bytesField("key", write.key)
            if let revision = write.revision {
                json.field("revision", revision)
            } else {
                json.field("absent", true)
            }
            json.endObject()
        }
        json.endArray()
        json.name("then")
        json.beginArray()
        for write in writes {
            json.beginObject()
            json.name(write.value == nil ? "delete" : "put")
            json.beginObject()
            json.bytesField("key", write.key)
            if let value = write.value { json.bytesField("value", value) }
            json.endObject()
            json.endObject()
        }
        json.endArray()
        json.endObject()
        let changes: [Change] = writes.compactMap(\.change)
        if json.bytes.count > Self.maxBytes, let first = changes.first.flatMap({ manifest.declared[$0.id] }) {
            throw first.failure(
                "its transaction exceeds \(Self.maxBytes >> 20) MiB: divide the keys among several documents")
        }
        return Step(store: store, request: ParleyRequest("POST", "/txn", json: json.take()), changes: changes)
    }
}
