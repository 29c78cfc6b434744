import Primitives
import Reservations

/// The status with which a gRPC call ends.
public struct GRPCStatus: Sendable, Equatable {
    /// The status code; 0 is success.
    public let code: Int
    /// The error text.
    public let message: String
    /// Whether overload has shed the call, so that the connection limits similar ones.
    public var isExcess: Bool = false

    /// Creates a status.
    public init(code: Int = 0, message: String = "") { (self.code, self.message) = (code, message) }

    /// The value of the `grpc-message` header.
    var percentEncodedMessage: [UInt8] {
        let bytes: ArraySlice<UInt8> = Array(message.utf8).prefix(1_024)
        func isPlain(_ byte: UInt8) -> Bool { (32...126).contains(byte) && byte != UInt8(ascii: "%") }
        if bytes.allSatisfy(isPlain) { return Array(bytes) }
        return bytes.flatMap { byte in
            isPlain(byte) ? [byte] : Array("%\(hexadecimal(UInt64(byte), digits: 2))".utf8)
        }
    }
}

/// One call or ``PlainRequest`` on a ``GRPCConnection``.
public final class GRPCStream {
    /// The method, such as `/etcdserverpb.KV/Range`.
    public let path: [UInt8]
    /// The request headers that the connection was asked to keep, by their index in that list.
    public let metadata: [(index: Int, value: [UInt8])]
    /// The application's state. It is released when the stream closes.
    public var context: AnyObject?

    /// Whether the stream is reset if no message arrives in time.
    public var expectsMessage = false

    /// How many calls of this method and caller the connection has rejected since it last passed one on.
    public internal(set) var earlierRejections: Int = 0

    let id: Int32
    var limit: CallLimit?
    /// Nil once the stream has closed.
    var connection: GRPCConnection?
    let isPost: Bool
    let isGRPC: Bool
    /// The start of a message or plain request that is still arriving.
    var partial: [UInt8] = []
    /// The memory of a large message, from its first byte until it is answered.
    var message: Reservation = Reservation()
    /// The stream's part of the connection's other input.
    var looseBytes: Int = 0
    var pace: UploadPace?
    /// The positions of a plain request's header fields in ``partial``.
    var fields: [HeaderBlock.Field] = []
    var output: OutputQueue = OutputQueue()
    /// The received bytes for which the client has no new credit; nil unless the stream is paused.
    var withheldBytes: Int?
    var hasSentHeaders = false, isDeferred = false
    /// The status to send after the output; nil while the call is open.
    var status: GRPCStatus?
    /// When the stream was first seen with buffered bytes and no progress since.
    var stalledSince: Instant?

    init(id: Int32, _ headers: RequestHeaders, connection: GRPCConnection) {
        self.id = id
        self.connection = connection
        path = headers.path
        metadata = headers.metadata
        isPost = headers.isPost
        isGRPC = headers.isGRPC
    }

    /// Whether the call is neither finished nor cancelled.
    public var isOpen: Bool { connection != nil && status == nil }

    /// The bytes of messages that have not been handed to the socket.
    public var unsentBytes: Int { output.count }

    /// Begins the response to a plain request. The names must be in lower case.
    public func sendHead(status code: Int, fields: [(name: [UInt8], value: [UInt8])]) {
        if status == nil { connection?.sendHead(status: code, fields: fields, on: self) }
    }

    /// Queues a response message, or a part of a plain response. The caller must limit ``unsentBytes``.
    public func send(_ message: [UInt8]) { if status == nil { connection?.send(message, on: self) } }

    /// Stops or resumes the client's messages. Those within the flow-control window still arrive.
    public func setReceiving(_ isReceiving: Bool) {
        if isReceiving != (withheldBytes == nil) { connection?.setReceiving(isReceiving, on: self) }
    }

    /// Ends the call after the queued messages. A plain response ignores the status.
    public func finish(_ status: GRPCStatus) { if self.status == nil { connection?.finish(self, status) } }
}
