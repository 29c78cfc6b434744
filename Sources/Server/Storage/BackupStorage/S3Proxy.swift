import Platform
import Text

/// The proxy that the environment names for a bucket or for STS. Peers are never reached through it.
struct S3Proxy: Equatable, Sendable {
    private static let localNetworks: [IPNetwork] =
        ["127.0.0.0/8", "::1", "0.0.0.0", "::"].compactMap { IPNetwork($0) }

    /// It may contain a password, so messages name the variable instead.
    let url: String
    let variable: String

    /// Returns nil if requests to `target` are sent directly.
    init?(for target: String, variables: VariableLookup) {
        guard let parts = URLParts(target), !Self.isLoopback(parts.host) else { return nil }
        let exceptions: String = variables("no_proxy") ?? variables("NO_PROXY") ?? ""
        let entries: [Substring] = exceptions.lowercased().split { $0 == "," || $0.isWhitespace }
        let names: [String] =
            parts.isEncrypted ? ["https_proxy", "HTTPS_PROXY"] : ["http_proxy", "HTTP_PROXY"]
        guard !entries.contains(where: { Self.matches($0, parts) }),
            let name = names.first(where: { variables($0) != nil }), let url = variables(name)
        else { return nil }
        (self.url, variable) = (url, name)
    }

    static func isLoopback(_ host: String) -> Bool {
        if let address = parseIPAddress(host) { return localNetworks.contains { $0.contains(address) } }
        return host.lowercased().split(separator: ".").last == "localhost"
    }

    /// An entry is `*`, an address, a network, or a domain with its subdomains. It may have a port.
    private static func matches(_ entry: Substring, _ target: URLParts) -> Bool {
        if entry == "*" { return true }
        let address: [UInt8]? = parseIPAddress(target.host)
        if let network = IPNetwork(String(entry)) { return address.map(network.contains) ?? false }
        let port: String = ":\(target.port ?? target.defaultPort)"
        let withoutPort: Substring = entry.hasSuffix(port) ? entry.dropLast(port.count) : entry
        let domain: Substring = withoutPort.drop { $0 == "*" || $0 == "." }
        let host: String = target.bracketedHost.lowercased()
        return host == domain || address == nil && !domain.isEmpty && host.hasSuffix(".\(domain)")
    }
}
