import Admission
import HTTP
import HTTPServer
import Platform
import Primitives
import Store
import TLS

/// The settings of a port that serves the etcd API or the Consul API.
public struct APIPort: Sendable {
    /// The maximum number of ports of one node for each API.
    fileprivate static let maxCount = 64

    /// The namespace that the port serves; nil for the default one.
    public let namespace: String?
    /// The listen address, as `host:port`.
    let listen: String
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
    fileprivate func url(onNodeAt nodeURL: String, usesTLS: Bool, port: UInt16) -> String {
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

/// The listening socket of an ``APIPort``, and its connections.
final class APISocket {
    /// The raw value is the tag of the first port's poller tokens.
    enum Kind: UInt8 { case consul = 0x01, etcd = 0x80 }

    let settings: APIPort
    var server: HTTPServer

    /// Opens a node's ports for one API. They accept connections only once the event loop runs.
    static func open(
        _ kind: Kind, _ configuration: NodeConfiguration, maxConnections: Int, _ secrets: TLSCredentials?,
        _ report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws -> [APISocket] {
        var limits = HTTP.Limits()
        if kind == .consul { limits.requestLine = SizeLimits.requestLineBytes }
        // The largest value, in base 64.
        (limits.body, limits.tunnelsHTTP2) = (3 << 20, kind == .etcd)
        limits.partialBodies = configuration.memory.share(of: 64 << 20)
        let ports = kind == .etcd ? configuration.etcdPorts : configuration.consulPorts
        return try ports.enumerated().map { index, port in
            let handshakes = try secrets.map {
                try HandshakeWorker($0, offersHTTP2: kind == .etcd) { report(.warning($0)) }
            }
            let server = try HTTPServer(
                listeningOn: port.listen, limits: limits, maxConnections: maxConnections,
                reserve: .init(slots: 4),
                name: "parley/\(parleyVersion)", tag: kind.rawValue + UInt8(index), handshakes: handshakes)
            return APISocket(port, server)
        }
    }

    func url(in environment: NodeEnvironment) -> String {
        settings.url(
            onNodeAt: environment.memberList.localMember.clientURL,
            usesTLS: environment.configuration.tls != nil,
            port: server.boundAddress.port)
    }

    private init(_ settings: APIPort, _ server: consuming HTTPServer) {
        self.settings = settings
        self.server = server
    }
}

extension APISocket: ConnectionMeter {
    func connections(of account: Int) -> Int { server.account(account).connections }
    /// Calls charge their own bytes, because a gRPC connection can carry those of several users.
    func bytes(of _: Int) -> UInt64 { 0 }
}

extension NamespaceHost {
    /// Returns the replica that a port for this namespace serves; nil if this node has none.
    func servingReplica(ofNamespace name: String) -> NamespaceReplica? {
        catalogue[name].flatMap { replica(of: $0.group) }.flatMap { $0.servesRequests ? $0 : nil }
    }
}
