// What event loops and a server's workers send each other. Connections are named by the server's IDs.

import HTTP
import Platform
import Primitives

enum WorkerCommand: Sendable {
    case adopt(MovedConnection)
    case connection(ConnectionHandle, ConnectionCommand)
    case dropReaders(stalledFor: Instant.TimeAmount)
    case dropWithdrawnCertificates
    case finishConnections
    /// A value for the worker's ``TunnelHandler``.
    case tunnel(any Sendable)
}

enum WorkerReport: Sendable {
    /// A request, with the result of the ``HTTPServer/RequestParser``.
    case request(ConnectionID, Request, (any ParsedRequest)?)
    /// The head of a request whose body has become large.
    case largeBody(ConnectionID, Request)
    case drained(ConnectionID)
    case closed(ConnectionID, ClosedSocket)
    /// The bytes of all connections since the last such report.
    case traffic(received: UInt64, sent: UInt64)
    /// A value from the worker's ``TunnelHandler``.
    case tunnel(any Sendable)
}

/// A connection on its way to a worker.
///
/// The unchecked conformance is safe: the sender keeps no reference, and one worker takes the slot once.
final class MovedConnection: @unchecked Sendable {
    private var slot: Slot?

    init(_ slot: consuming Slot) { self.slot = consume slot }

    func take() -> Slot? { slot.take() }
}

/// The socket of a finished connection. It is closed when the server has handled the report, so that the
/// server can query a socket for as long as it considers the connection open.
final class ClosedSocket: Sendable {
    let descriptor: Descriptor

    init(_ descriptor: consuming Descriptor) { self.descriptor = descriptor }
}
