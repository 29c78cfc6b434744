import Platform
import Security
import Text

extension NodeConfiguration {
    /// The names and addresses that the node's certificate from the cluster's secret covers.
    public var certificateHosts: [String] {
        let urls: [String?] = [advertise, members.first { $0.name == name }?.url]
        var hosts: [String] = urls.compactMap { $0.flatMap { URLParts($0)?.host } }
        for address in [listen] + (etcdPorts + consulPorts).map(\.listen) {
            let host: String = SocketAddress.split(address)?.host ?? ""
            hosts += ["", "0.0.0.0", "::"].contains(host) ? Self.machineHosts() : [host]
        }
        hosts += allowHosts.map { URLParts("https://" + $0)?.host ?? $0 } + ["localhost", "127.0.0.1", "::1"]
        var seen: Set<String> = []
        return hosts.filter { CertificateAuthority.isHost($0) && seen.insert($0).inserted }
    }

    /// Whether the node belongs to a cluster with a secret, and is not just moving to it.
    package var keepsAuthentication: Bool { tls?.cluster != nil && !allowsInsecure }

    private static func machineHosts() -> [String] {
        // A container host can have hundreds of interfaces.
        [SocketAddress.machineName] + (NetworkInterface.all() ?? []).prefix(16).map(\.address)
    }
}
