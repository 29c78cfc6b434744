// The options of `parley serve` for a node with the cluster's secret.

import CLISupport
import NodeSettings
import Platform
import Primitives
import Security
import Text

/// How the URLs in a node's options are read.
enum NodeURLs {
    /// As they are typed.
    case literal
    /// With a secret: `https` and the standard port are implied, and `http` is an error.
    case secure

    private static let standardPort: Int = 7071

    /// Completes each URL of a list, whose items may begin with `name=`.
    func completing(_ list: String?, of option: String) throws(CommandFailure) -> String? {
        guard self == .secure, let list else { return list }
        var items: [String] = []
        for item in list.split(separator: ",") {
            let start: Substring.Index = item.firstIndex(of: "=").map(item.index(after:)) ?? item.startIndex
            var url: String = item[start...].trimmingWhitespace()
            guard !url.lowercased().hasPrefix("http://") else {
                throw .usage(
                    "\(option): a cluster with a secret serves only HTTPS, so write \(url.dropFirst(7)) "
                        + "instead of \(url); an open cluster moves to a secret with --allow-insecure "
                        + "(see Encryption in the manual)")
            }
            if !url.contains("://"), let parts = URLParts("https://" + url) {
                let hasPort: Bool = parts.port != nil || !parts.path.isEmpty
                url = "https://" + url + (hasPort ? "" : ":\(Self.standardPort)")
            }
            items.append(item[..<start] + url)
        }
        return items.joined(separator: ",")
    }

    /// Returns where a node listens by default. A secure one is reachable at its own URL.
    func listenAddress(for url: String?) -> String {
        guard self == .secure, let parts = url.flatMap({ URLParts($0) }), let port = parts.port else {
            return "127.0.0.1:\(Self.standardPort)"
        }
        // A name may resolve to another address here than on the peers.
        let isLiteral: Bool = parts.host == "localhost" || parseIPAddress(parts.host) != nil
        return isLiteral ? parts.address : ":\(port)"
    }
}

extension Serve.Encryption {
    func secretPath(_ environment: Environment) throws(CommandFailure) -> String? {
        try environment.value(secretFile, "PARLEY_SECRET_FILE")
    }

    /// While a cluster moves to a secret, its members' URLs keep their meaning.
    func urls(_ environment: Environment) throws(CommandFailure) -> NodeURLs {
        let isMigrating: Bool = try environment.flag(allowInsecure, "PARLEY_ALLOW_INSECURE")
        return try secretPath(environment) == nil || isMigrating ? .literal : .secure
    }

    /// Issues the node's first certificate, once the configuration has all its hosts.
    func applySecret(to configuration: inout NodeConfiguration, _ environment: Environment)
        throws(CommandFailure)
    {
        guard let path = try secretPath(environment) else { return }
        do throws(TLSError) {
            let cluster: ClusterCertificate = try ClusterCertificate(
                secretFile: path, name: configuration.name, hosts: configuration.certificateHosts)
            configuration.tls?.cluster = cluster
        } catch {
            throw .usage(error.description)
        }
    }
}
