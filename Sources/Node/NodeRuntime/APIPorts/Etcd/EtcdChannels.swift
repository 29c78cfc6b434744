// The two transports of an etcd call.
import Admission
import EtcdAPI
import HTTP
import Reservations
import Transport

extension EtcdCall {
    var connection: ConnectionID? {
        (channel as? GRPCChannel)?.connection ?? (channel as? GatewayChannel)?.exchange.connection
    }
}

final class GRPCChannel: CallChannel {
    let connection: ConnectionID
    private let stream: any ServerStream

    init(_ stream: any ServerStream, on connection: ConnectionID) {
        self.stream = stream
        self.connection = connection
    }

    var unsentBytes: Int { stream.unsentBytes }

    func send(_ message: [UInt8]) { stream.send(message) }
    func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8]) {
        stream.send(bytes: bytes, encode: encode)
    }
    func setReceiving(_ isReceiving: Bool) { stream.setReceiving(isReceiving) }

    func shed(_ error: EtcdError) {
        var status: GRPCStatus = GRPCStatus(code: error.code.rawValue, message: error.message)
        status.isExcess = true
        stream.finish(status)
    }

    func finish(_ error: EtcdError?) {
        stream.finish(GRPCStatus(code: error?.code.rawValue ?? 0, message: error?.message ?? ""))
    }
}

/// A request to the JSON gateway. A stream's response begins with its first message, so that an earlier error
/// can have its own status.
final class GatewayChannel: CallChannel {
    let exchange: any GatewayExchange
    private let isStream: Bool
    private var response: Response
    /// The response of a unary call, if it has yet to be rendered.
    private var pending: PendingResponse?
    private var hasBegun = false
    /// The lines that did not fit in the connection's buffer yet.
    private var backlog: [ArraySlice<UInt8>] = []
    private var backlogBytes: Int = 0 {
        didSet { if let pool = exchange.backlogPool { backlogMemory.hold(backlogBytes, in: pool) } }
    }
    private var backlogMemory: Reservation = Reservation()
    /// The stream's last bytes, once the call has finished.
    private var ending: [UInt8]?

    init(_ exchange: any GatewayExchange, isStream: Bool, allowedOrigin: String?) {
        self.exchange = exchange
        self.isStream = isStream
        response = Response(status: 200, contentType: "application/json", body: [])
        if let allowedOrigin { response.addField("Access-Control-Allow-Origin", allowedOrigin) }
    }

    var unsentBytes: Int { backlogBytes + exchange.unsentBytes }

    func send(_ message: [UInt8]) {
        guard isStream else { return response.body = message }
        if !hasBegun { hasBegun = exchange.beginStream(response) }
        for chunk in GatewayFormat.chunks(ofLine: message) {
            backlog.append(chunk)
            backlogBytes += chunk.count
        }
        writeBacklog()
    }

    func send(bytes: Int, encode: @escaping @Sendable () -> [UInt8]) {
        let jsonBytes: Int = bytes * GatewayFormat.maxExpansion
        guard isStream else {
            pending = PendingResponse(bodyBytes: jsonBytes) { [head = response] in
                var response: Response = head
                response.body = encode()
                return response
            }
            return
        }
        let isQueued: Bool =
            hasBegun && backlog.isEmpty && exchange.write(bytes: jsonBytes) { GatewayFormat.line(encode()) }
        if !isQueued { send(encode()) }
    }

    func finish(_ error: EtcdError?) {
        if let pending = pending.take(), error == nil { return exchange.respond(pending) }
        guard hasBegun else {
            if let error {
                (response.status, response.body) = (error.code.http.status, GatewayFormat.body(of: error))
                if error == .tooManyRequests || error.code == .unavailable {
                    response.addField("Retry-After", String(error.retryAfter))
                }
            }
            defer { response.body = [] }
            return exchange.respond(response)
        }
        ending = error.map(GatewayFormat.lastLine) ?? []
        writeBacklog()
    }

    func discardBacklog() {
        backlog = []
        backlogBytes = 0
    }

    func writeBacklog() {
        let written = backlog.prefix { exchange.write(Array($0)) }
        backlogBytes -= written.reduce(0) { $0 + $1.count }
        backlog.removeFirst(written.count)
        if backlog.isEmpty, let last = ending.take() { exchange.endStream(last) }
    }
}
