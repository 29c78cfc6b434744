import Curl
import JSON
import NodeSettings
import Platform
import Primitives

extension PeerProbe {
    /// Each silent peer takes a second or two, and a cluster may have hundreds.
    private static let searchTimeout: Instant.TimeAmount = .seconds(10)

    /// Throws if an older node responds at one of the URLs, unless another shows that the cluster has left it
    /// behind. Writes nothing.
    mutating func refuseOlderPeers(at urls: [String]) throws(StartError) {
        let deadline: Instant = Clock.now() + Self.searchTimeout
        var older: [String] = []
        for url in urls where Clock.now() < deadline {
            guard let response = get(ClusterView.path, at: url) else { continue }
            if ClusterView(decoding: response.body)?.isServing == true { return }
            // Even a rejection has this header, unless a proxy replaces it.
            let release: Int? = (1...5).first {
                response.field("server")?.hasPrefix("parley/0.\($0).") == true
            }
            if release == 5 ? lacksChannels(url) || limitsLevel(url) : release != nil || lacksChannels(url) {
                older.append(url)
            }
        }
        guard !older.isEmpty else { return }
        throw .failure(
            "nodes before 0.5.0, or with --max-level below 5, are running at "
                + "\(older.joined(separator: ", ")): \(OlderPeers.upgradeStep)")
    }

    /// True also for 0.5.0 with `--max-level` below 5. Any server may return 404, so the detail is checked.
    private mutating func lacksChannels(_ url: String) -> Bool {
        guard let response = get("/peer/channel", at: url), response.status == 404 else { return false }
        return String(decoding: response.body, as: UTF8.self).contains("peers use ")
    }

    /// Whether a node of 0.5.0 waits for itself to support level 5. A join token may read this, although it
    /// opens no peer route.
    private mutating func limitsLevel(_ url: String) -> Bool {
        guard let response = get("/cluster", at: url), let name = response.field("parley-node"),
            let waitsFor = (try? JSONValue(parsing: response.body))?["level_waits_for"]?.elements
        else { return false }
        return waitsFor.contains { $0.string == name }
    }
}
