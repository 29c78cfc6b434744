import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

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

    func url(on member: MemberList.Member, usesTLS: Bool) -> String {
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
