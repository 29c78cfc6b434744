package import Admission
package import HTTP
package import HTTPServer
package import Primitives

/// Sends responses to clients, addressed by request handle. Calls with the handle of a finished request have
/// no effect.
///
/// For details, see the `HTTPServer` methods of the same names.
package protocol ClientTransport: AnyObject {
    func respond(to handle: RequestHandle, _ response: Response)
    /// The plan of a request, if the thread of its connection has already made it.
    func takeParsedRequest(of handle: RequestHandle) -> PlannedRequest?
    /// Whether another thread would render a `PendingResponse`.
    func rendersElsewhere(_ handle: RequestHandle) -> Bool
    func respond(to handle: RequestHandle, _ response: PendingResponse)
    /// Returns false if the client is gone.
    func beginStream(_ handle: RequestHandle, _ head: Response, length: Int?, isFinite: Bool) -> Bool
    /// Returns false if the client is gone or too much output is buffered for it.
    func write(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool
    /// Like ``write(_:_:)``, but during a large fan-out the bytes may wait briefly for more.
    func writeBatched(_ handle: RequestHandle, _ bytes: [UInt8]) -> Bool
    func endStream(_ handle: RequestHandle, _ last: [UInt8])
    /// Aborts the response. The components' cleanup hooks do not run unless the caller also calls
    /// ``Responder/notifyClosed(_:)``.
    func close(_ handle: RequestHandle)

    /// Whether the client still waits for the response, or for the rest of it.
    func isWaiting(_ handle: RequestHandle) -> Bool
    func isStreaming(_ handle: RequestHandle) -> Bool
    func connectionInfo(of handle: RequestHandle) -> ConnectionInfo
    /// All channels of one peer count as one connection.
    func connection(of handle: RequestHandle) -> ConnectionID?
    /// Nil unless another node has relayed the request.
    func origin(of handle: RequestHandle) -> RelayOrigin?

    var counters: HTTPServer.Counters { get }
    var openConnections: Int { get }
    var maxConnections: Int { get }

    /// Unsent bytes of all responses.
    var bufferedOutput: Int { get }
    func outputCount(of handle: RequestHandle) -> Int
    func reportDrain(of handle: RequestHandle)
    func limitUnsent(_ handle: RequestHandle, to bytes: Int32)
    func dropReaders(stalledFor duration: Instant.TimeAmount)

    func watch(_ handle: RequestHandle, _ isWatched: Bool)
    /// Marks a peer's connection: it is read however many clients are ready, and replicas learn of its end.
    func prioritize(_ connection: ConnectionID)
    func beginLongPoll(on handle: RequestHandle)
    func expectLife(of handle: RequestHandle, within timeout: Instant.TimeAmount)
    func silence(of handle: RequestHandle) -> Instant.TimeAmount
}

extension ClientTransport {
    package func takeParsedRequest(of _: RequestHandle) -> PlannedRequest? { nil }
    package func rendersElsewhere(_: RequestHandle) -> Bool { false }
    package func respond(to handle: RequestHandle, _ response: PendingResponse) {
        respond(to: handle, response.render())
    }

    package func beginStream(_ handle: RequestHandle, _ head: Response, length: Int? = nil) -> Bool {
        beginStream(handle, head, length: length, isFinite: false)
    }

    package func endStream(_ handle: RequestHandle) { endStream(handle, []) }
    package func watch(_ handle: RequestHandle) { watch(handle, true) }
}

/// Counts connections and bytes per account (one client's usage counters), for rate limiting.
package protocol ConnectionAccounting: AnyObject {
    /// Counts a request's connection in an account. Returns whether it was there already.
    @discardableResult func assignConnection(of handle: RequestHandle, to account: Int) -> Bool
    /// Closes the ticket's account when the response is complete, or the client is gone.
    func closeAccount(of ticket: Ticket, after handle: RequestHandle)
}
