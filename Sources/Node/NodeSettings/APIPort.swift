import Platform
import Store
import Text

/// The settings of a port that serves the etcd API or the Consul API.
public struct APIPort: Sendable {
    /// The maximum number of ports of one node for each API.
    private static let maxCount = 64

    /// The namespace that the port serves; nil for the default one.
    public let namespace: String?
    /// The listen address, as `host:port`.
    package let listen: String
    /// The URL that the member list gives clients; nil to derive it from the node's own.
    public var advertisedURL: String?

    /// Parses the values of a command-line option, each `host:port` or `namespace=host:port`.
    public static func parse(_ texts: [String], option: String) throws(StartError) -> [APIPort] {
        guard texts.count <= maxCount else {
            throw .usage("\(option) may be given at most \(maxCount) times")
        }
        var ports: [APIPort] = []
        for text in texts {
            let port = try APIPort(text, option: option)
            guard !ports.contains(where: { $0.namespace == port.namespace }) else {
                throw .usage("\(option) names the namespace \(port.namespace ?? "default") twice")
            }
            ports.append(port)
        }
        return ports
    }

    private init(_ text: String, option: String) throws(StartError) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
            String.init)
        let name = parts.count == 2 ? parts[0] : Namespace.defaultName
        listen = parts.last ?? ""
        guard SocketAddress.split(listen) != nil else {
            throw .usage("\(option) \"\(text)\" is not of the form host:port or namespace=host:port")
        }
        guard Namespace.isValidName(name) else {
            throw .usage("\(option) \"\(text)\": the namespace's name \(Namespace.nameRule)")
        }
        namespace = name == Namespace.defaultName ? nil : name
    }

    /// Returns the port's URL on a node with this client URL.
    package func url(onNodeAt nodeURL: String, usesTLS: Bool, port: UInt16) -> String {
        if let advertisedURL { return advertisedURL }
        var host = SocketAddress.split(listen)?.host ?? ""
        if ["", "0.0.0.0", "::"].contains(host) { host = URLParts(nodeURL)?.host ?? "" }
        if host.contains(":"), !host.hasPrefix("[") { host = "[\(host)]" }
        return "\(usesTLS ? "https" : "http")://\(host):\(port)"
    }
}
