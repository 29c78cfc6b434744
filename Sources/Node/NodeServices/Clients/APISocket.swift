package import Admission
package import HTTP
package import NodeSettings
package import Platform
package import Primitives
import Reservations
package import Security
import Synchronization
package import Transport

/// The listening socket of an ``APIPort``, and its connections.
///
/// The unchecked conformance is safe: only the port's event loop uses its variables.
package final class APISocket: @unchecked Sendable {
    /// The raw value is the tag of the first port's poller tokens.
    package enum Kind: UInt8 { case consul = 0x01, etcd = 0x80 }

    /// A larger body is copied to its connection in parts of this size.
    private static let partBytes: Int = 1 << 20

    package let settings: APIPort
    package var server: HTTPServer
    /// The main event loop divides the node's descriptors with these.
    private let connectionLimit: Atomic<Int>
    private let connectionCount: Atomic<Int> = Atomic(0)
    private var largeBodies: [ConnectionID: (bytes: [UInt8], sent: Int, memory: Reservation)] = [:]

    /// Opens a node's ports for one API. They accept connections only once the event loop runs.
    package static func open(
        _ kind: Kind, _ configuration: NodeConfiguration, beside native: borrowing HTTPServer,
        _ secrets: TLSCredentials?, _ report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws -> [APISocket] {
        var limits = HTTP.Limits()
        if kind == .consul { limits.requestLine = SizeLimits.requestLineBytes }
        // The largest value, in base 64.
        limits.body = kind == .etcd ? configuration.etcdOptions.maxBodyBytes : 2 * SizeLimits.valueBytes
        limits.tunnelsHTTP2 = kind == .etcd
        let ports = kind == .etcd ? configuration.etcdPorts : configuration.consulPorts
        let maxConnections: Int = native.maxConnections
        let buffers: BufferBudget = native.buffers
        return try ports.enumerated().map { index, port in
            let handshakes = try secrets.map {
                try HandshakeWorker($0, offersHTTP2: kind == .etcd) { report(.warning($0)) }
            }
            var server = try HTTPServer(
                listeningOn: port.listen, limits: limits, maxConnections: maxConnections,
                reserve: .init(slots: 4),
                name: "parley/\(parleyVersion)", tag: kind.rawValue + UInt8(index),
                buffers: buffers, handshakes: handshakes)
            server.limitReceiveBuffers(to: configuration.receiveBuffer)
            return APISocket(port, server)
        }
    }

    package func url(on member: MemberList.Member, usesTLS: Bool) -> String {
        settings.url(onNodeAt: member.clientURL, usesTLS: usesTLS, port: server.boundAddress.port)
    }

    package var meter: any ConnectionMeter { PortMeter(accounts: server.accounts, countsBytes: false) }

    /// As of the port's last turn.
    package var openConnections: Int { connectionCount.load(ordering: .relaxed) }

    package func limitConnections(to count: Int) { connectionLimit.store(count, ordering: .relaxed) }

    /// Returns false if the event belongs to another port.
    package func handle(
        _ event: Poller.Ready, at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]
    ) -> Bool {
        guard server.owns(event.token) else { return false }
        server.maxConnections = connectionLimit.load(ordering: .relaxed)
        server.handle(event, at: now, on: poller, into: &inbox)
        return true
    }

    package func flush(at now: Instant, on poller: borrowing Poller, into inbox: inout [Inbound]) {
        server.flush(at: now, on: poller, into: &inbox)
        connectionCount.store(server.openConnections, ordering: .relaxed)
    }

    package func unsentBytes(on id: ConnectionID) -> Int {
        server.outputCount(of: id) + (largeBodies[id]?.bytes.count ?? 0)
    }

    package func respond(
        to id: ConnectionID, _ response: Response, at now: Instant, into inbox: inout [Inbound]
    ) {
        guard response.body.count > Self.partBytes else {
            return server.respond(to: id, response, at: now, into: &inbox)
        }
        var head: Response = response
        head.body = []
        guard server.beginStream(id, head, length: response.body.count, at: now) else { return }
        server.limitUnsent(id, to: HTTPServer.largeOutputInKernel)
        var memory: Reservation = Reservation()
        memory.hold(response.body.count, in: server.buffers.responses)
        largeBodies[id] = (response.body, 0, memory)
        server.reportDrain(of: id)
    }

    /// Sends the next part of a large body, if there is one. Call it when a connection has drained or closed.
    package func continueResponse(on id: ConnectionID, at now: Instant, into inbox: inout [Inbound]) {
        guard let (bytes, sent, _) = largeBodies[id] else { return }
        guard sent < bytes.count, server.isWaiting(id) else {
            largeBodies[id] = nil
            return server.endStream(id, at: now, into: &inbox)
        }
        let end: Int = min(bytes.count, sent + Self.partBytes)
        if server.write(id, Array(bytes[sent..<end]), at: now) { largeBodies[id]?.sent = end }
        server.reportDrain(of: id)
    }

    private init(_ settings: APIPort, _ server: consuming HTTPServer) {
        self.settings = settings
        connectionLimit = Atomic(server.maxConnections)
        self.server = server
    }
}
