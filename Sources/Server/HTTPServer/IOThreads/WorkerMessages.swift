// What a server and its workers send each other. Connections are named by the server's IDs.

import HTTP
import Platform
import Primitives

/// A call of the ``HTTPServer`` method with the same name.
enum ConnectionCommand: Sendable {
    case respond(Response)
    case render(PendingResponse)
    case beginStream(Response, length: Int?, isFinite: Bool)
    case write([UInt8], mayBatch: Bool)
    case renderChunk(bytes: Int, @Sendable () -> [UInt8])
    case endStream([UInt8])
    case reportDrain
    case limitUnsent(Int32)
    case watch(Bool)
    case beginLongPoll
    case enableKeepalive(Instant.TimeAmount)
    case rejectArriving(Response)
    case close

    /// The body bytes that the command adds to the connection's output.
    var outputBytes: Int {
        switch self {
        case .respond(let response), .beginStream(let response, _, _): response.body.count
        case .render(let response): response.bodyBytes
        case .write(let bytes, _), .endStream(let bytes): bytes.count
        case .renderChunk(let bytes, _): bytes
        default: 0
        }
    }
}

enum WorkerCommand: Sendable {
    case adopt(ConnectionID, MovedConnection)
    case connection(ConnectionID, ConnectionCommand)
    case dropReaders(stalledFor: Instant.TimeAmount)
    case dropWithdrawnCertificates
    case finishConnections
    /// A value for the worker's ``TunnelHandler``.
    case tunnel(any Sendable)
}

enum WorkerReport: Sendable {
    /// A request, with the result of the ``HTTPServer/RequestParser``.
    case request(ConnectionID, Request, (any ParsedRequest)?, ConnectionProgress)
    /// The head of a request whose body has become large.
    case largeBody(ConnectionID, Request)
    case progress(ConnectionID, ConnectionProgress)
    case drained(ConnectionID)
    case closed(ConnectionID, ConnectionProgress, ClosedSocket)
    /// The bytes of all connections since the last such report.
    case traffic(received: UInt64, sent: UInt64)
    /// A value from the worker's ``TunnelHandler``.
    case tunnel(any Sendable)
}

/// What has happened on a connection since its last report.
struct ConnectionProgress: Sendable, Equatable {
    /// The ``ConnectionCommand/outputBytes`` of the commands that were performed.
    var acceptedBytes: Int = 0
    /// The bytes that were read and written.
    var transferredBytes: UInt64 = 0
    /// The output that now waits for the socket, and the memory of its buffer.
    var unsentBytes: Int = 0
    var bufferedBytes: Int = 0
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
