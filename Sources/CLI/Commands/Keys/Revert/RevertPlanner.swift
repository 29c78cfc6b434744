import CLISupport
import JSON
import ParleyClient

/// Compares the keys with a prefix to an earlier state.
struct RevertPlanner {
    private let client: ClusterClient<CurlTransport>
    private let prefix: String
    /// The namespace, or its shards if the prefix spans them.
    private let stores: [String?]

    init(client: ClusterClient<CurlTransport>, prefix: String) throws(CommandFailure) {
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
            try plan.add(key, from: current, to: item["old"].map { KeyVersion($0) }, in: store)
        }
        return plan
    }

    /// Plans from a backup's keys with the prefix. The backup may have been sharded differently.
    func plan(to backup: [(key: [UInt8], version: KeyVersion)]) throws(CommandFailure) -> RevertPlan {
        var plan: RevertPlan = RevertPlan()
        var unseen: [[UInt8]: KeyVersion] = Dictionary(backup.lazy.map { ($0.key, $0.version) }) { $1 }
        let pages: KeyPages = KeyPages("/kv", query: [("prefix", prefix)])
        try forEachItem(of: pages) { key, item, store throws(CommandFailure) in
            try plan.add(key, from: item, to: unseen.removeValue(forKey: key), in: store)
        }
        for (key, version) in backup where unseen[key] != nil {
            try plan.add(key, from: nil, to: version, in: client.endpoints[0].namespace)
        }
        return plan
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
