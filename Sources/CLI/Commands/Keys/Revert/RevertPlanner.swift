import CLISupport
import JSON
import ParleyClient

/// Compares the keys with a prefix to an earlier state.
struct RevertPlanner {
    private let client: ClusterClient<CurlTransport>
    private let prefix: String
    /// The namespace, or its shards if the prefix spans them.
    private let stores: [String?]
    let start: RevertStart

    /// `target` names the state to return to.
    init(client: ClusterClient<CurlTransport>, prefix: String, target: [String]) throws(CommandFailure) {
        var client: ClusterClient<CurlTransport> = client
        // Unlike the catalogue, a listing needs no permission beyond the prefix.
        let request: ParleyRequest = ParleyRequest(
            "GET", "/kv", query: [("prefix", prefix), ("keys", nil), ("limit", "1")])
        let page: JSONValue = try withClientErrors { () throws(ClientError) in
            try client.sendChecked(request).json()
        }
        let namespace: String? = client.endpoints[0].namespace
        if let namespace, let position = page.text("position") {
            // A position has one number for each shard.
            stores = position.split(separator: ".").indices.map { "\(namespace).\($0)" }
        } else {
            stores = [namespace]
        }
        start = try RevertStart(of: stores, prefix: prefix, target: target, client: client)
        self.client = client
        self.prefix = prefix
    }

    var spansShards: Bool { stores.count > 1 }

    /// Plans from the history. It reads only the keys that have changed.
    func plan(to point: HistoryOption) throws(CommandFailure) -> RevertPlan {
        var plan: RevertPlan = RevertPlan()
        let pages: KeyPages = KeyPages(
            "/diff", query: [("prefix", prefix), ("meta", nil)], start: [("from", point.text)], point: point)
        try forEachItem(of: pages) { key, item, store throws(CommandFailure) in
            let current: JSONValue? = item.text("type") == "deleted" ? nil : item
            let target: KeyVersion? = item["old"].map { KeyVersion($0) }
            try plan.add(key, from: current, to: target, in: store, isRecent: isRecent(item, in: store))
        }
        return plan
    }

    /// Plans from a backup's keys with the prefix. The backup may have been sharded differently.
    func plan(to backup: [(key: [UInt8], version: KeyVersion)]) throws(CommandFailure) -> RevertPlan {
        var plan: RevertPlan = RevertPlan()
        var unseen: [[UInt8]: KeyVersion] = Dictionary(backup.lazy.map { ($0.key, $0.version) }) { $1 }
        let pages: KeyPages = KeyPages("/kv", query: [("prefix", prefix)])
        try forEachItem(of: pages) { key, item, store throws(CommandFailure) in
            let target: KeyVersion? = unseen.removeValue(forKey: key)
            try plan.add(key, from: item, to: target, in: store, isRecent: isRecent(item, in: store))
        }
        let deleted: Set<[UInt8]> = try recentlyDeleted(among: unseen.keys)
        let namespace: String? = client.endpoints[0].namespace
        for (key, version) in backup where unseen[key] != nil {
            try plan.add(key, from: nil, to: version, in: namespace, isRecent: deleted.contains(key))
        }
        return plan
    }

    /// Whether the last change of a listing's or a diff's item came after the revert began.
    private func isRecent(_ item: JSONValue, in store: String?) -> Bool {
        item.number("revision") ?? 0 > start.revisions[store] ?? 0
    }

    /// Returns the absent keys that were, or may have been, deleted after the revert began.
    private func recentlyDeleted(
        among absent: Dictionary<[UInt8], KeyVersion>.Keys
    ) throws(CommandFailure) -> Set<[UInt8]> {
        var deleted: Set<[UInt8]> = []
        for store in stores where !absent.isEmpty {
            var deletions: RecentDeletions = RecentDeletions(
                prefix: prefix, after: start.revisions[store] ?? 0, client: client.with(namespace: store))
            let isComplete: Bool = try deletions.forEach { if absent.contains($0) { deleted.insert($0) } }
            // A first run must proceed, or such a user or busy store could never add a key.
            if !isComplete, start.isResumed { return Set(absent) }
        }
        return deleted
    }

    private func forEachItem(
        of firstPage: KeyPages,
        _ body: (_ key: [UInt8], _ item: JSONValue, _ store: String?) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        var progress: ProgressReporter = ProgressReporter()
        defer { progress.finish() }
        var count: Int = 0
        for store in stores {
            var storeClient: ClusterClient<CurlTransport> = client.with(namespace: store)
            var pages: KeyPages = firstPage
            while let page = try pages.next(from: &storeClient) {
                for item in page.items { try body(item.bytes("key") ?? [], item, store) }
                count += page.items.count
                progress.show("compared", count, of: nil, "keys")
            }
        }
    }
}
