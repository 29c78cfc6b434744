import Curl
import JSON
import Primitives

/// An NDJSON stream that moves to the next endpoint when its node fails or falls silent.
final class LineStream {
    enum Event {
        /// A new response has begun, at this store revision.
        case connected(revision: UInt64?)
        case line(JSONValue)
    }

    private let files: ClientFiles
    private let idleTimeout: Duration
    private var reconnection: Reconnection
    private var backoff = Backoff()
    private var exchange: HTTPExchange?
    private var sentToken: String?

    /// `heartbeat` is the longest time for which a working node sends nothing.
    init(_ sender: RequestSender, heartbeat: Duration) {
        let configuration = sender.configuration
        files = sender.tlsFiles
        idleTimeout = heartbeat + Self.responseTimeout
        reconnection = Reconnection(
            endpoints: sender.endpoints, timeout: configuration.timeout.span,
            report: configuration.onConnectionEvent)
    }

    private static let responseTimeout = Duration.seconds(3)

    var endpoint: Endpoint { reconnection.endpoint }

    /// Returns a header of the current response.
    func header(_ name: String) -> String? { exchange?.response.header(name) }

    func disconnect() { exchange = nil }

    /// Returns the next event. `request` is evaluated for each new connection, so that it can resume.
    func next(_ request: @autoclosure () -> ParleyRequest) async throws -> Event {
        while true {
            if exchange == nil { try await waitForLogin() }
            do {
                guard let exchange else { return try await connect(request()) }
                if let line = try await exchange.readLine(idleTimeout: idleTimeout), !line.isLast {
                    reconnection.succeeded()
                    backoff = Backoff()
                    return .line(line.json)
                }
                try await failOver("the node ended the stream")
            } catch let error as CurlError {
                try await failOver(error.reason)
            } catch ClientError.refused(let problem) {
                exchange = nil
                guard problem.isTransient || endpoint.expectsNewToken(after: problem, sent: sentToken) else {
                    throw ClientError.refused(problem)
                }
                try await failOver("\(problem)")
                if let delay = problem.retryAfter {
                    try await Task.sleep(for: min(delay.duration, .seconds(60)))
                }
            }
        }
    }

    private func waitForLogin() async throws {
        while let identity = endpoint.identity {
            do {
                return try await identity.waitUntilReady()
            } catch ClientError.unavailable(let reason, _) {
                try await failOver(reason)
            }
        }
    }

    private func connect(_ request: ParleyRequest) async throws -> Event {
        sentToken = endpoint.token
        let exchange = try HTTPExchange(request, to: endpoint.with(token: sentToken), files: files)
        try await exchange.read(until: .now + Self.responseTimeout)
        guard exchange.response.status == 200 else {
            let response = try await exchange.readAll(idleTimeout: idleTimeout, until: .now + idleTimeout)
            throw ClientError.refused(Problem(response))
        }
        self.exchange = exchange
        endpoint.tokenSource?.markAccepted()
        reconnection.assumeConnected()
        return .connected(revision: exchange.response.integerHeader("parley-revision"))
    }

    private func failOver(_ reason: String) async throws {
        exchange = nil
        if try reconnection.failed(reason) { try await Task.sleep(for: backoff.next()) }
    }
}
