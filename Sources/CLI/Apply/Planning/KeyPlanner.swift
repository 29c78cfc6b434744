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
    static let maxKeys: Int = Store.Transaction.maxSteps - 1
    private static let maxBytes: Int = HTTP.Limits().body

    private let cluster: Cluster
    private let manifest: Manifest
    private let layout: Layout
    private let ownership: Ownership
    private(set) var steps: [Step] = []
    private(set) var warnings: [String] = []

    init(_ manifest: Manifest, _ ownership: Ownership, in layout: Layout, of cluster: Cluster) throws {
        self.cluster = cluster
        self.manifest = manifest
        self.layout = layout
        self.ownership = ownership
        let documents: [Document] = manifest.documents.filter { $0.namespace == layout.name && $0.hasKeys }
        guard !documents.isEmpty || !ownership.deletingOwners.isEmpty else { return }
        for document in documents {
            guard let owner = document.owner else { continue }
            try requireVisible(KeyRecord.prefix(of: owner), for: "finding the owner's keys", in: document)
        }
        let owners: Set<String> = ownership.deletingOwners.union(documents.compactMap(\.owner))
        let state: KeyState = try KeyState(
            declared: documents.flatMap(\.keys).map(\.id), owners: owners, in: layout, of: cluster)
        var transactions: [String: [[Write]]] = [:]
        for document in documents {
            for (store, keys) in Dictionary(grouping: document.keys, by: { layout.store(of: $0.id.bytes) }) {
                let writes: [Write] = try writes(of: keys, in: store, document, state)
                if !writes.isEmpty { transactions[store, default: []].append(writes) }
            }
        }
        let deletions: [Write] = deletions(of: owners, state)
        for store in layout.stores {
            var batches: [[Write]] = transactions[store] ?? []
            let deleted: [Write] = deletions.filter { layout.store(of: $0.key) == store }
            // An obsolete record alone is no reason to write.
            guard !batches.isEmpty || deleted.contains(where: { $0.change != nil }) else { continue }
            for deletion in deleted {
                if batches.last?.count ?? .max >= Store.Transaction.maxSteps { batches.append([]) }
                batches[batches.count - 1].append(deletion)
            }
            for batch in batches { steps.append(try step(batch, in: store)) }
        }
    }

    /// A listing omits what the caller may not read, which would look as if the keys had no owner.
    private func requireVisible(_ prefix: String, for purpose: String, in document: Document) throws {
        guard !layout.isNew else { return }
        let answer = try cluster.get(
            "/auth/check", query: [("action", "read"), ("resource", "kv:\(prefix)")], from: layout.name,
            tolerating: [Status.unauthorized])
        guard answer?.body["allowed"]?.text == "false" else { return }
        throw document.location.failure("permission_denied: \(purpose) needs read=kv:\(prefix)*")
    }

    private func writes(of keys: [Resource], in store: String, _ document: Document, _ state: KeyState) throws
        -> [Write]
    {
        var writes: [Write] = []
        var records: [String: [KeyRecord.Entry]] = [:]
        for key in keys {
            let value: [UInt8] = Array((key.settings.text ?? "").utf8)
            let old: JSONValue? = state.items[key.id]
            guard let change = try change(of: key, to: value, state) else { continue }
            writes.append(
                Write(key: key.id.bytes, value: value, revision: old?.number("revision"), change: change))
            if let owner = key.owner {
                var entry: KeyRecord.Entry = KeyRecord.Entry(
                    key: key.id.name, creation: old?.number("create_revision"))
                let isAdopted: Bool = change.fields.contains("owner")
                // Only the record of its creation vouches for a key after a later write.
                if old == nil || isAdopted || state.claims[key.id]?[owner]?.entry.creation != nil {
                    records[owner, default: []].append(entry)
                }
                entry.isReleased = true
                for other in state.owners(of: key.id) where isAdopted {
                    records[other, default: []].append(entry)
                }
            }
            guard writes.count + max(1, records.count) <= Store.Transaction.maxSteps else {
                throw key.failure(
                    "a document's keys change in one transaction of at most \(Self.maxKeys): "
                        + "divide them among several documents")
            }
        }
        if writes.contains(where: { $0.change?.fields.contains("owner") == true }) {
            try requireVisible(KeyRecord.prefix, for: "adopting keys", in: document)
        }
        for (owner, entries) in records.sorted(by: { $0.key < $1.key }) {
            let name: [UInt8] = KeyRecord.newName(owner: owner, in: store, of: layout)
            writes.append(Write(key: name, value: JSONValue.array(entries.map(\.json)).serialized()))
        }
        return writes
    }

    private func change(of key: Resource, to value: [UInt8], _ state: KeyState) throws -> Change? {
        guard let old = state.items[key.id] else { return Change(key: key.id, from: nil, to: key.settings) }
        var change: Change?
        if old.bytes("value") != value {
            change = Change(key: key.id, from: old.bytes("value"), to: key.settings)
        } else if old.text("lease") != nil {
            change = Change(key.id, clearing: "lease")
        }
        // An owner trusts only its own records, so that another's forged one cannot block it.
        let owners: [String] = state.owners(of: key.id)
        let current: String? = owners.first { $0 == key.owner } ?? owners.first
        return try ownership.authorize(change, of: key, ownedBy: current)
    }

    /// Returns the keys to delete, and then the records that are left without a purpose.
    private mutating func deletions(of owners: Set<String>, _ state: KeyState) -> [Write] {
        var writes: [Write] = []
        var deleted: Set<ResourceID> = []
        for (id, item) in state.items.sorted(by: { $0.key < $1.key }) {
            guard let owner = state.owners(of: id).first(where: { ownership.deletes(id, of: $0) }) else {
                continue
            }
            let isProven: Bool = state.claims[id]?[owner]?.record.wasWritten(with: item) == true
            guard isProven || manifest.removed[id] != nil else {
                warnings.append("the adopted \(id) was changed by hand: to delete it, list it in 'removed'")
                continue
            }
            deleted.insert(id)
            writes.append(
                Write(key: id.bytes, revision: item.number("revision"), change: Change(deleting: id)))
        }
        // The oldest go first, so that an interruption revives no entry that a later one has replaced.
        for record in state.records.sorted(by: { $0.revision < $1.revision })
        where owners.contains(record.owner) && !state.isNeeded(record, without: deleted) {
            writes.append(Write(key: record.name, revision: record.revision))
        }
        return writes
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
