// What the main event loop and another one send each other about the requests that the other one serves.

import API
import HTTP
import HTTPServer
import Primitives

/// The connection of a request, as the main event loop saw it when it passed the request on.
package struct ForwardedClient: Sendable {
    /// It has no references, so reading it costs no reference counting.
    struct State: Sendable {
        let handle: RequestHandle
        let connection: ConnectionID
        let socket: Int32?
        var account: Int
        var outputCount: Int
        var isWaiting: Bool
        var isStreaming: Bool = false
    }

    let state: State
    let info: ConnectionInfo
    let origin: RelayOrigin?
}

/// A client has read some of the output of its request.
package struct OutputProgress: Sendable {
    let handle: RequestHandle
    let sentBytes: Int
}

/// A call of the ``ClientTransport`` method with the same name.
enum TransportCall: Sendable {
    case respond(RequestHandle, Response, isCounted: Bool)
    case beginStream(RequestHandle, Response, length: Int?, isFinite: Bool)
    case write(RequestHandle, [UInt8], mayBatch: Bool)
    case endStream(RequestHandle, [UInt8])
    case close(RequestHandle)
    case reportDrain(RequestHandle)
    case limitUnsent(RequestHandle, bytes: Int32)
    case watch(RequestHandle, Bool)
    case beginLongPoll(RequestHandle)
    case expectLife(RequestHandle, within: Instant.TimeAmount)
    case assignConnection(RequestHandle, from: Int, to: Int)
    case prioritize(ConnectionID)
    case dropReaders(stalledFor: Instant.TimeAmount)
}

/// What a ``ForwardingTransport`` has collected in one turn.
package struct ForwardedOutput: Sendable {
    var calls: [TransportCall] = []
    var audit: [AuditRecord] = []
    /// The body bytes of the calls, which the ``ResourceLedger`` counts until they reach the port.
    var byteCount: Int = 0

    package var isEmpty: Bool { calls.isEmpty && audit.isEmpty }
}
