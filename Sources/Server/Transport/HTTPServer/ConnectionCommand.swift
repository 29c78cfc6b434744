public import HTTP
public import Primitives

/// A call of the ``HTTPServer`` method with the same name, which can be sent to a connection's owner.
public enum ConnectionCommand: Sendable {
    case respond(Response)
    case render(PendingResponse)
    case beginStream(Response, length: Int?, isFinite: Bool)
    /// The sender has checked that the bytes fit.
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
    public var outputBytes: Int {
        switch self {
        case .respond(let response), .beginStream(let response, _, _): response.body.count
        case .render(let response): response.bodyBytes
        case .write(let bytes, _), .endStream(let bytes): bytes.count
        case .renderChunk(let bytes, _): bytes
        default: 0
        }
    }

    /// Whether the command is the last one of a response.
    public var endsResponse: Bool {
        switch self {
        case .respond, .render, .endStream, .close: true
        default: false
        }
    }
}
