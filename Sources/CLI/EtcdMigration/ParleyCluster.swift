import CLISupport
import Curl
import JSON
import ParleyClient
import Primitives

/// Finds out through the native API what Parley's etcd port does not show.
struct ParleyCluster {
    var client: ClusterClient<CurlTransport>

    /// Returns a client of the members' etcd ports, or of the given ones, with the native credentials.
    mutating func gateway(at given: [Endpoint]?, timeout: Instant.TimeAmount) throws -> GatewayClient {
        let cluster: JSONValue
        do throws(ClientError) {
            cluster = try client.sendChecked(ParleyRequest("GET", "/cluster")).json()
        } catch {
            guard case .refused(let problem) = error, problem.status == 404, problem.code.isEmpty else {
                throw error
            }
            throw CommandFailure.usage("--endpoints must name Parley's native ports, not etcd ports")
        }
        let ports =
            given
            ?? (cluster.items("members") ?? []).compactMap { $0.text("etcd_url").flatMap { Endpoint($0) } }
        guard !ports.isEmpty else {
            throw CommandFailure(
                .failure, "no Parley node has listed an etcd port for this namespace yet (see --listen-etcd)")
        }
        var connection = EtcdConnection(
            endpoints: ports.map { $0.with(credentialsOf: client.endpoints[0]) }, timeout: timeout)
        let files = ClientFiles.ofProcess
        (connection.ca, connection.certificate, connection.key) = (
            files.authorities, files.certificate, files.key
        )
        return GatewayClient(name: "Parley", connection, historyID: cluster.text("history") ?? "")
    }

    /// Returns the time to live of a key's lease, which may have a name that the etcd API can't express.
    mutating func leaseSeconds(ofKey key: [UInt8]) throws -> Int64? {
        guard let id = try client.get(key, metadata: true)?.metadata?.text("lease") else { return nil }
        do {
            return (try client.lease(id).timeToLive.milliseconds + 999) / 1_000
        } catch ClientError.refused(let problem) where problem.status == 404 { return nil }
    }
}
