// What the event loop and an I/O thread send each other about HTTP/2 streams.

import EtcdAPI
import HTTP
import Transport

/// Names a stream of one I/O thread. Slots are reused with a new generation.
struct StreamID: Sendable, Equatable {
    let slot: UInt32
    let generation: UInt64
}

/// A call of the ``ServerStream`` method with the same name, or an instruction for all sessions.
enum StreamCommand: Sendable {
    case sendHead(StreamID, status: Int, fields: [(name: [UInt8], value: [UInt8])])
    case send(StreamID, [UInt8])
    case encode(StreamID, bytes: Int, @Sendable () -> [UInt8])
    case render(StreamID, PendingResponse)
    case setReceiving(StreamID, Bool)
    case finish(StreamID, GRPCStatus)
    case control(HTTP2Sessions.Control)
}

enum StreamReport: Sendable {
    case opened(StreamID, CallHead, StreamOrigin, UnsentBytes)
    /// A plain request; nil if its method is unknown.
    indirect case request(StreamID, Request?, DecodedRequest?, StreamOrigin, UnsentBytes)
    case message(StreamID, [UInt8], DecodedRequest?)
    case halfClosed(StreamID)
    /// The stream was cancelled, or is finished and has nothing left to send.
    case closed(StreamID)
}

/// One turn's messages. A cast to this type is cheaper than one to an array.
struct StreamBatch<Message: Sendable>: Sendable {
    let messages: [Message]
}
