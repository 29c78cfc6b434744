package import Admission
package import HTTP
package import Primitives
package import Reservations
package import Transport

/// Sends responses to clients, addressed by request handle. Calls with the handle of a finished request have
/// no effect.
///
/// For details, see the `HTTPServer` methods of the same names.
package protocol ClientTransport: AnyObject {
    /// Passes a command to the owner of the request's connection. Returns false if the client is gone.
    @discardableResult func send(_ command: consuming ConnectionCommand, to handle: RequestHandle) -> Bool
    /// Whether this many more bytes may be buffered for the client.
    func fits(_ bytes: Int, on handle: RequestHandle) -> Bool
    /// The plan of a request, if the thread of its connection has already made it.
    func takeParsedRequest(of handle: RequestHandle) -> PlannedRequest?
    /// Whether another thread would render a `PendingResponse`.
    func rendersElsewhere(_ handle: RequestHandle) -> Bool

    /// Whether the client still waits for the response, or for the rest of it.
    func isWaiting(_ handle: RequestHandle) -> Bool
    func isStreaming(_ handle: RequestHandle) -> Bool
    func connectionInfo(of handle: RequestHandle) -> ConnectionInfo
    /// All channels of one peer count as one connection.
    func connection(of handle: RequestHandle) -> ConnectionID?
    /// Nil unless another node has relayed the request.
    func origin(of handle: RequestHandle) -> RelayOrigin?
    func outputCount(of handle: RequestHandle) -> Int
    func silence(of handle: RequestHandle) -> Instant.TimeAmount
    /// Whether a direct client has closed its side. A relay reports that itself.
    func hasClientEnded(_ handle: RequestHandle) -> Bool

    /// The node's memory for requests and responses.
    var buffers: BufferBudget { get }
    var counters: HTTPServer.Counters { get }
    var openConnections: Int { get }
    var maxConnections: Int { get }

    func dropReaders(stalledFor duration: Instant.TimeAmount)
    /// Marks a peer's connection: it is read however many clients are ready, and replicas learn of its end.
    func prioritize(_ connection: ConnectionID)
}

extension ClientTransport {
    package func takeParsedRequest(of _: RequestHandle) -> PlannedRequest? { nil }
    package func rendersElsewhere(_: RequestHandle) -> Bool { false }

    package func respond(to handle: RequestHandle, _ response: consuming Response) {
        send(.respond(marked(response, for: handle, hasLength: true)), to: handle)
    }

    package func respond(to handle: RequestHandle, _ response: PendingResponse) {
        invariant(rendersElsewhere(handle), "a channel or a relay needs the rendered response")
        send(.render(response), to: handle)
    }

    /// Returns false if the client is gone.
    package func beginStream(
        _ handle: RequestHandle, _ head: Response, length: Int? = nil, isFinite: Bool = false
    ) -> Bool {
        let head: Response = marked(head, for: handle, hasLength: length != nil)
        return send(.beginStream(head, length: length, isFinite: isFinite), to: handle)
    }

    /// Returns false if the client is gone or too much output is buffered for it.
    package func write(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        write(bytes, mayBatch: false, to: handle)
    }

    /// Like ``write(_:_:)``, but during a large fan-out the bytes may wait briefly for more.
    package func writeBatched(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool {
        write(bytes, mayBatch: true, to: handle)
    }

    @inline(__always) private func write(_ bytes: [UInt8], mayBatch: Bool, to handle: RequestHandle) -> Bool {
        guard fits(bytes.count, on: handle), send(.write(bytes, mayBatch: mayBatch), to: handle) else {
            return false
        }
        origin(of: handle)?.recordSent(bytes.count)
        return true
    }

    package func endStream(_ handle: RequestHandle, _ last: [UInt8] = []) {
        send(.endStream(origin(of: handle)?.end(last) ?? last), to: handle)
    }

    /// Aborts the response. The components keep their state for it unless the caller also calls
    /// ``Responder/notifyClosed(_:)``.
    package func close(_ handle: RequestHandle) { send(.close, to: handle) }
    package func reportDrain(of handle: RequestHandle) { send(.reportDrain, to: handle) }
    package func beginLongPoll(on handle: RequestHandle) { send(.beginLongPoll, to: handle) }

    package func limitUnsent(_ handle: RequestHandle, to bytes: Int32) {
        send(.limitUnsent(bytes), to: handle)
    }

    package func watch(_ handle: RequestHandle, _ isWatched: Bool = true) {
        send(.watch(isWatched), to: handle)
    }

    package func expectLife(of handle: RequestHandle, within timeout: Instant.TimeAmount) {
        send(.enableKeepalive(timeout), to: handle)
    }

    private func marked(_ response: consuming Response, for handle: RequestHandle, hasLength: Bool)
        -> Response
    {
        origin(of: handle)?.begin(&response, hasLength: hasLength)
        return response
    }
}

extension ConnectionCommand {
    /// Whether the command still applies between a response and the connection's next request.
    var outlastsResponse: Bool {
        switch self {
        case .watch, .reportDrain: true
        default: false
        }
    }
}

/// Counts connections and bytes per account (one client's usage counters), for rate limiting.
package protocol ConnectionAccounting: AnyObject {
    /// Counts a request's connection in an account. Returns whether it was there already.
    @discardableResult func assignConnection(of handle: RequestHandle, to account: Int) -> Bool
    /// Closes the ticket's account when the response is complete, or the client is gone.
    func closeAccount(of ticket: Ticket, after handle: RequestHandle)
}
