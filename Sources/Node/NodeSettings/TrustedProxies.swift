import Platform
import Store

/// The proxies whose `X-Forwarded-For` field names the client.
public struct TrustedProxies: Sendable {
    private var networks: [IPNetwork] = []

    /// Trusts no proxy.
    init() {}

    /// Parses the values of `--consul-trusted-proxies`.
    public init(_ texts: [String]) throws(StartError) {
        for text in texts {
            guard let network = IPNetwork(text) else {
                throw .usage(
                    "--consul-trusted-proxies takes addresses or networks such as 10.0.0.0/28, not '\(text)'")
            }
            networks.append(network)
        }
    }

    package var isEmpty: Bool { networks.isEmpty }

    /// Returns the client's address; nil if a trusted proxy has sent a malformed one. Each proxy appends its
    /// peer, so the entries before the last untrusted one may be forged.
    package func client(behind peer: String, forwardedFor fields: [ArraySlice<UInt8>]) -> String? {
        var client: String = peer
        let entries: [ArraySlice<UInt8>] = fields.flatMap { $0.split { ", \t".utf8.contains($0) } }
        for entry in entries.reversed() {
            guard let bytes = parseIPAddress(client), networks.contains(where: { $0.contains(bytes) }) else {
                break
            }
            guard let address = Self.address(in: String(decoding: entry, as: UTF8.self)) else { return nil }
            // A proxy's local client runs on the proxy's machine.
            if HostAddress.isLocalhost(address) { break }
            client = address
        }
        return client
    }

    /// Removes the port that some proxies add, and spells an IPv4-mapped address as a connection does.
    private static func address(in entry: String) -> String? {
        let host: String = parseIPAddress(entry) == nil ? SocketAddress.split(entry)?.host ?? "" : entry
        guard parseIPAddress(host) != nil, let address = HostAddress.published(host.lowercased()) else {
            return nil
        }
        let mapped: String = "::ffff:"
        return address.hasPrefix(mapped) && address.contains(".")
            ? String(address.dropFirst(mapped.count)) : address
    }
}
