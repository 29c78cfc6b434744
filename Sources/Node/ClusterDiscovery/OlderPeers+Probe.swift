import Curl
package import NodeSettings
import PeerAuthentication
import Primitives

extension OlderPeers {
    /// Throws if an older node responds at one of the URLs, unless another shows that the cluster has left it
    /// behind. Writes nothing.
    package static func refuse(at urls: [String], _ configuration: NodeConfiguration) throws {
        guard !urls.isEmpty else { return }
        let keyring: PeerKeyring = try PeerKeyring(name: configuration.name, keys: configuration.clusterKeys)
        keyring.readSecret(in: configuration.dataDirectory)
        var probe: PeerProbe = PeerProbe(configuration, keyring, seeds: [], process: "")
        var older: [String] = []
        for url in urls {
            guard let response = probe.get(ClusterView.path, at: url) else { continue }
            if ClusterView(decoding: response.body)?.isServing == true { return }
            // With `--max-level` below 5, release 0.5.0 has no channels either.
            if namesOlderRelease(response) || probe.get("/peer/channel", at: url).map(lacksRoute) == true {
                older.append(url)
            }
        }
        guard !older.isEmpty else { return }
        throw StartError.failure(
            "nodes before 0.5.0, or with --max-level below 5, are running at "
                + "\(older.joined(separator: ", ")): \(upgradeStep)")
    }

    /// Even a rejection has this header, unless a proxy replaces it.
    private static func namesOlderRelease(_ response: CurlResponse) -> Bool {
        (1...4).contains { response.field("server")?.hasPrefix("parley/0.\($0).") == true }
    }

    /// Any server may return 404, so the detail is checked too.
    private static func lacksRoute(_ response: CurlResponse) -> Bool {
        response.status == 404 && String(decoding: response.body, as: UTF8.self).contains("peers use ")
    }
}
