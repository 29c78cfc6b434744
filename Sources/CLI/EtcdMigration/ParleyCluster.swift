import CLISupport
import Curl
import JSON
import ParleyClient
import Primitives

/// Finds out through the native API what Parley's etcd port does not show.
struct ParleyCluster {
    var client: ClusterClient<CurlTransport>

    /// Returns the connection to the members' etcd ports, or to the given ones, with the native credentials.
    mutating func etcdConnection(at given: [Endpoint]?, timeout: Instant.TimeAmount) throws -> EtcdConnection
    {
        let members = try client.sendChecked(ParleyRequest("GET", "/cluster")).json().items("members") ?? []
        let ports = given ?? members.compactMap { $0.text("etcd_url").flatMap { Endpoint($0) } }
        guard !ports.isEmpty else {
            throw CommandFailure(
                .failure,
                "no Parley node serves the etcd API for this namespace: start the nodes with --listen-etcd")
        }
        var connection = EtcdConnection(
            endpoints: ports.map { $0.with(credentialsOf: client.endpoints[0]) }, timeout: timeout)
        let files = ClientFiles.ofProcess
        (connection.ca, connection.certificate, connection.key) = (
            files.authorities, files.certificate, files.key
        )
        return connection
    }

    /// Returns the time to live of a key's lease, which may have a name that the etcd API can't express.
    mutating func leaseSeconds(ofKey key: [UInt8]) throws -> Int64? {
        guard let id = try client.get(key, metadata: true)?.metadata?.text("lease") else { return nil }
        do {
            return (try client.lease(id).timeToLive.milliseconds + 999) / 1_000
        } catch ClientError.refused(let problem) where problem.status == 404 { return nil }
    }
}
