import HTTP
import HTTPServer
import Platform
import Primitives
import Store
import TLS

/// The settings of a port that serves the etcd API.
public struct EtcdPort: Sendable {
    /// The maximum number of ports of one node.
    public static let maxCount = 64

    /// The namespace that the port serves; nil for the default one.
    public let namespace: String?
    /// The listen address, as `host:port`.
    let listen: String
    /// The URL that the member list gives clients; nil to derive it from the node's own.
    public var advertisedURL: String?

    /// Parses `host:port` or `namespace=host:port`.
    public init(_ text: String) throws(StartError) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
            String.init)
        let name = parts.count == 2 ? parts[0] : Namespace.defaultName
        listen = parts.last ?? ""
        guard SocketAddress.split(listen) != nil else {
            throw .usage("--listen-etcd \"\(text)\" is not of the form host:port or namespace=host:port")
        }
        guard Namespace.isValidName(name) else {
            throw .usage("--listen-etcd \"\(text)\": the namespace's name \(Namespace.nameRule)")
        }
        namespace = name == Namespace.defaultName ? nil : name
    }

    /// Returns the port's URL on a node with this client URL.
    func url(onNodeAt nodeURL: String, usesTLS: Bool, port: UInt16) -> String {
        if let advertisedURL { return advertisedURL }
        var host = SocketAddress.split(listen)?.host ?? ""
        if ["", "0.0.0.0", "::"].contains(host) {
            let authority = String(nodeURL.split(separator: "/").dropFirst().first ?? "")
            host = SocketAddress.split(authority)?.host ?? authority
        }
        if host.contains(":"), !host.hasPrefix("[") { host = "[\(host)]" }
        return "\(usesTLS ? "https" : "http")://\(host):\(port)"
    }
}

/// The listening socket of an etcd port, and its connections.
final class EtcdSocket {
    /// The tag of the first port's poller tokens.
    private static let firstTag: UInt8 = 0x80

    let settings: EtcdPort
    var server: HTTPServer

    /// Opens all of a node's etcd ports. They accept connections only once the event loop runs.
    static func open(
        _ configuration: NodeConfiguration, maxConnections: Int, _ secrets: TLSCredentials?,
        _ report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws -> [EtcdSocket] {
        var limits = HTTP.Limits()
        // The largest value, in base 64.
        (limits.body, limits.tunnelsHTTP2) = (3 << 20, true)
        limits.partialBodies = configuration.memory.share(of: 64 << 20)
        return try configuration.etcdPorts.enumerated().map { index, port in
            let handshakes = try secrets.map {
                try HandshakeWorker($0, offersHTTP2: true) { report(.warning($0)) }
            }
            let server = try HTTPServer(
                listeningOn: port.listen, limits: limits, maxConnections: maxConnections,
                reserve: .init(slots: 4),
                name: "parley/\(parleyVersion)", tag: firstTag + UInt8(index), handshakes: handshakes)
            return EtcdSocket(port, server)
        }
    }

    private init(_ settings: EtcdPort, _ server: consuming HTTPServer) {
        self.settings = settings
        self.server = server
    }
}
