import JSON
import Primitives

/// Writes keys to a namespace that is restored or recovered, and checks that its numbers never repeat.
final class NamespaceHistory {
    let name: String
    private let client: Client
    private var count: Int = 0
    /// The highest revision and fencing token of all shards, before and since the last restore.
    private var before: (revision: Int64, token: Int64) = (0, 0)
    private var since: (revision: Int64, token: Int64) = (0, 0)
    /// The keys whose first write got no final response. A delayed request may write them again at any time.
    private(set) var uncertainKeys: Set<String> = []

    init(_ name: String, in cluster: Cluster) {
        self.name = name
        client = Client(cluster, token: cluster.appToken)
    }

    /// Writes a new key, and takes a fencing token.
    func append() async throws -> String {
        count += 1
        let key: String = "key\(count)"
        var attempts: Int = 0
        let write: Response = try await client.retry(Request("PUT /ns/\(name)/kv/\(key)", key)) {
            attempts += 1
            return $0.isSuccess
        }
        if attempts > 1 { uncertainKeys.insert(key) }
        let revision: Int64 = write.json["revision"]?.integer ?? 0
        try Invariant.restore.require(
            revision > before.revision, "revision \(revision) follows \(before.revision)")
        since.revision = max(since.revision, revision)
        let lock: Response = try await client.send(Request("POST /ns/\(name)/locks/\(key)/acquire?ttl=2s"))
        guard lock.isSuccess else { return key }
        let token: Int64 = lock.json["token"]?.integer ?? 0
        try Invariant.restore.require(token > before.token, "token \(token) follows \(before.token)")
        since.token = max(since.token, token)
        return key
    }

    /// Checks the keys after a restore, and that a watcher of the old history must read again.
    func requireRestored(_ kept: Set<String>, without dropped: Set<String>) async throws {
        before = (max(before.revision, since.revision), max(before.token, since.token))
        let list: Response = try await client.retry(Request("GET /ns/\(name)/kv?limit=10000")) {
            $0.isSuccess
        }
        let stored: Set<String> = list.values
        try Invariant.restore.require(
            kept.isSubset(of: stored), "\(name) lacks \(kept.subtracting(stored).sorted())")
        let extra: Set<String> = dropped.subtracting(uncertainKeys).intersection(stored)
        try Invariant.restore.require(extra.isEmpty, "\(name) still has \(extra.sorted())")
        guard let key = kept.min() else { return }
        let watch: Response = try await client.retry(
            Request("GET /ns/\(name)/watch?key=\(key)&from=2&wait=1s"))
        try Invariant.restore.require(watch.code == "compacted", "a watch of the old history gets \(watch)")
    }
}
