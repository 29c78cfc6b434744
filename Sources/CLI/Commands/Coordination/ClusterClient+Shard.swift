import CLISupport
import ParleyClient

extension ClusterClient<CurlTransport> {
    /// In a sharded namespace, returns a client for the shard of a key or a lock, where its lease must be
    /// too.
    func forShard(of path: String) throws(CommandFailure) -> Self {
        guard endpoints[0].namespace != nil else { return self }
        var client = self
        let request = ParleyRequest("GET", path)
        let response = try withClientErrors { () throws(ClientError) in try client.perform(request) }
        guard let shard = response.header("parley-shard") else { return client }
        return with(namespace: shard)
    }

    /// Returns a client for another namespace or shard on the same nodes.
    func with(namespace: String?) -> Self {
        ClusterClient(
            endpoints: endpoints.map { $0.with(namespace: namespace) }, timeout: timeout,
            transport: CurlTransport())
    }
}
