import CLISupport
import JSON
import ParleyClient
import Store

/// The keys of a namespace that a manifest declares or that its owners have, with their records.
struct KeyState {
    /// An owner's newest entry for a key that exists.
    struct Claim {
        let record: KeyRecord
        let entry: KeyRecord.Entry
    }

    private let cluster: Cluster
    private let layout: Layout
    private var read: Set<ResourceID> = []
    private(set) var items: [ResourceID: JSONValue] = [:]
    private(set) var records: [KeyRecord] = []
    private(set) var claims: [ResourceID: [String: Claim]] = [:]

    init(declared: [ResourceID], owners: Set<String>, in layout: Layout, of cluster: Cluster) throws {
        self.cluster = cluster
        self.layout = layout
        guard !layout.isNew else { return }
        for id in declared { try fetch(id, tolerating: []) }
        for record in try cluster.keyRecords(in: layout.name) where owners.contains(record.owner) {
            // A forged record may list invalid keys.
            for entry in record.entries {
                try fetch(id(of: entry), tolerating: [Status.badRequest, Status.unprocessable])
            }
        }
        // An adoption writes its keys. So it is either in this list, or fails the conditions on the keys.
        records = try cluster.keyRecords(in: layout.name)
        for record in records.sorted(by: { $0.revision < $1.revision }) {
            for entry in record.entries {
                let key: ResourceID = id(of: entry)
                // Revisions are comparable only within a shard.
                guard let item = items[key], record.describes(item, with: entry),
                    layout.store(of: key.bytes) == layout.store(of: record.name)
                else { continue }
                claims[key, default: [:]][record.owner] = Claim(record: record, entry: entry)
            }
        }
    }

    /// Returns the owners that have not lost a key.
    func owners(of id: ResourceID) -> [String] {
        (claims[id] ?? [:]).filter { !$0.value.entry.isReleased }.keys.sorted()
    }

    /// Whether a record still says something about a key that is not `deleted`.
    func isNeeded(_ record: KeyRecord, without deleted: Set<ResourceID>) -> Bool {
        record.entries.map(id(of:)).contains { key in
            !read.contains(key)
                || !deleted.contains(key) && claims[key]?[record.owner]?.record.name == record.name
        }
    }

    private func id(of entry: KeyRecord.Entry) -> ResourceID { ResourceID(.key, entry.key, in: layout.name) }

    private mutating func fetch(_ id: ResourceID, tolerating tolerated: [Int]) throws {
        guard read.insert(id).inserted else { return }
        let get: JSONValue = .object([.init("get", .object([.init("key", .string(id.name))]))])
        var request: ParleyRequest = ParleyRequest(
            "POST", "/txn", json: JSONValue.object([.init("then", .array([get]))]).serialized())
        request.isIdempotent = true
        let response: ParleyResponse? = try cluster.send(request, to: layout.name, tolerating: tolerated)
        let item: JSONValue? = try response?.json()["results"]?[0]?["get"]
        items[id] = item == .null ? nil : item
    }
}

extension Cluster {
    func keyRecords(in namespace: String) throws -> [KeyRecord] {
        try list(
            Kind.key.path, query: [("prefix", KeyRecord.prefix)], from: namespace,
            tolerating: [Status.forbidden]
        ).compactMap { KeyRecord($0) }
    }
}
