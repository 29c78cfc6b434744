import Admission
import HTTP
package import HTTPServer
package import NodeSettings
import Platform
import Primitives
package import TLS

/// The listening socket of an ``APIPort``, and its connections.
package final class APISocket {
    /// The raw value is the tag of the first port's poller tokens.
    package enum Kind: UInt8 { case consul = 0x01, etcd = 0x80 }

    package let settings: APIPort
    package var server: HTTPServer

    /// Opens a node's ports for one API. They accept connections only once the event loop runs.
    package static func open(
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

    package func url(on member: MemberList.Member, usesTLS: Bool) -> String {
        settings.url(onNodeAt: member.clientURL, usesTLS: usesTLS, port: server.boundAddress.port)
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
