import Curl
import Synchronization

/// Sends requests to a cluster, and retries them at one endpoint after another until a deadline.
final class RequestSender: Sendable {
    let configuration: AsyncParley.Configuration
    let tlsFiles: ClientFiles
    /// The index of the endpoint that last served a request.
    private let preferred: Atomic<Int>
    private let router: ReplicaRouter
    /// Nil if requests are not routed.
    private let namespace: NamespaceAddress?

    init(
        _ configuration: AsyncParley.Configuration, preferred: Int = 0, tlsFiles: ClientFiles? = nil,
        router: ReplicaRouter? = nil
    ) {
        let files: ClientFiles = tlsFiles ?? configuration.tlsFiles
        self.tlsFiles = files
        self.router = router ?? ReplicaRouter(configuration, files: files)
        namespace = configuration.routing == .off ? nil : NamespaceAddress(configuration.endpoints)
        self.configuration = configuration
        self.preferred = Atomic(preferred)
    }

    /// The endpoints in the order in which to try them.
    var endpoints: [Endpoint] {
        let first = preferred.load(ordering: .relaxed)
        return Array(configuration.endpoints[first...] + configuration.endpoints[..<first])
    }

    func with(namespace: String?) -> RequestSender {
        var configuration = configuration
        configuration.endpoints = configuration.endpoints.map { $0.with(namespace: namespace) }
        return RequestSender(
            configuration, preferred: preferred.load(ordering: .relaxed), tlsFiles: tlsFiles, router: router)
    }

    /// Like ``perform(_:timeout:wait:attemptTimeout:)``, but throws unless the status is 2xx.
    @discardableResult
    func send(
        _ request: ParleyRequest, timeout: Duration? = nil, wait: Duration = .zero,
        attemptTimeout: Duration? = nil
    ) async throws -> ParleyResponse {
        let response = try await perform(
            request, timeout: timeout, wait: wait, attemptTimeout: attemptTimeout)
        guard (200..<300).contains(response.status) else { throw ClientError.refused(Problem(response)) }
        return response
    }

    /// Sends a request that must succeed within the `remaining` time of a lease.
    @discardableResult
    func renew(_ request: ParleyRequest, within remaining: Duration) async throws -> ParleyResponse {
        var request: ParleyRequest = request
        request.isRenewal = true
        return try await send(request, timeout: max(remaining, .milliseconds(1)))
    }

    /// Returns the first response that a retry would not change. `wait` makes the request a long poll.
    ///
    /// Without `attemptTimeout`, the first attempts are short, so that a paused node costs little time. They
    /// double in each round in which one timed out, so that a slow request can still finish.
    func perform(
        _ request: ParleyRequest, timeout: Duration? = nil, wait: Duration = .zero,
        attemptTimeout: Duration? = nil
    ) async throws -> ParleyResponse {
        var request = request
        if wait > .zero { request.add("wait", wait.parameter) }
        let (endpoints, timeout) = (endpoints, timeout ?? configuration.timeout)
        let deadline = ContinuousClock.now + timeout + wait
        // A shorter attempt could time out, and turn a clear rejection into an unknown outcome.
        let lastStart = deadline - min(timeout / 10, .milliseconds(250))
        var limit = min(timeout / endpoints.count, .seconds(2))
        var attempts = AttemptHistory(request, .untilDeadline)
        var backoff = Backoff()
        var round: [(endpoint: Endpoint, node: Endpoint?)] = firstRound(of: request, at: endpoints)
        while true {
            let roundStart = ContinuousClock.now
            for (endpoint, node) in round {
                // A node that asked for a pause is skipped, because another one may be able to serve.
                guard attempts.notBefore(endpoint) <= .now else { continue }
                var request = request
                let key: String? = attempts.idempotencyKey
                if let key { request.headers.append(("Idempotency-Key", key)) }
                do {
                    try await endpoint.identity?.waitUntilReady(deadline: deadline)
                } catch let error as ClientError {
                    throw attempts.unknownOutcome ?? error
                }
                let token = endpoint.token
                let remaining: Duration = deadline - .now
                var share: Duration =
                    request.isRenewal
                    ? RenewalBudget.attemptTimeout(remaining: remaining)
                    : min(attemptTimeout ?? limit, remaining)
                // A silent replica must leave time for the endpoints.
                if node != nil { share = min(share, timeout / 3) }
                var result = try await attempt(
                    request, at: endpoint.with(token: token), share, wait, deadline)
                if let namespace { router.learn(from: result, at: endpoint, in: namespace) }
                if let node { result = router.review(result, from: node) }
                let response: ParleyResponse? = try attempts.record(result, at: endpoint) {
                    endpoint.expectsNewToken(after: $0, sent: token)
                }
                if var response {
                    if response.status < 400 { endpoint.tokenSource?.markAccepted() }
                    if node == nil, let index = configuration.endpoints.firstIndex(of: endpoint) {
                        preferred.store(index, ordering: .relaxed)
                    }
                    response.idempotencyKey = key
                    return response
                }
                guard .now < lastStart else { throw attempts.error }
            }
            round = endpoints.map { ($0, nil) }
            if .now - roundStart > limit / 2 { limit *= 2 }
            let next = max(.now, endpoints.map(attempts.notBefore).min() ?? .now) + backoff.next()
            guard next < lastStart else { throw attempts.error }
            try await TransferThread.shared.sleep(until: next)
        }
    }

    /// Puts a replica before the endpoints, if one is known. Only the replica has a `node`.
    private func firstRound(of request: ParleyRequest, at endpoints: [Endpoint])
        -> [(endpoint: Endpoint, node: Endpoint?)]
    {
        guard let namespace, let node = router.node(for: request, in: namespace) else {
            return endpoints.map { ($0, nil) }
        }
        let replica: Endpoint = node.appending(namespace)
        return [(replica, node)] + endpoints.filter { $0 != replica }.map { ($0, nil) }
    }

    /// Repeats a long poll until `isDone` accepts a response or `wait` has passed. Polls are short, because
    /// a paused node looks like one that is waiting.
    func poll(_ request: ParleyRequest, for wait: Duration, isDone: (ParleyResponse) throws -> Bool)
        async throws -> ParleyResponse
    {
        let start = ContinuousClock.now
        while true {
            let response = try await send(
                request, wait: max(.zero, min(wait - (.now - start), Self.pollTime)))
            if try isDone(response) || .now - start >= wait { return response }
        }
    }

    /// Sends one long poll, and repeats it for as long as an outage lasts. It must be safe to repeat.
    func pollThroughOutage(_ request: ParleyRequest, wait: Duration = pollTime) async throws -> ParleyResponse
    {
        var isDisconnected: Bool = false
        while true {
            do {
                let response: ParleyResponse = try await send(request, wait: wait)
                if isDisconnected { await report(.restored(response.endpoint.url)) }
                return response
            } catch let error as ClientError where error.isTemporary {
                if !isDisconnected { await report(.lost("\(error)")) }
                isDisconnected = true
                try await pause(after: error)
            }
        }
    }

    /// Sleeps before a failed call is repeated.
    func pause(after error: ClientError) async throws {
        var delay = Duration.milliseconds(500)
        if case .refused(let problem) = error, let retryAfter = problem.retryAfter {
            delay = max(delay, retryAfter.duration)
        }
        try await TransferThread.shared.sleep(until: .now + delay)
    }

    /// Calls the application's callback, which must not run on the ``TransferThread``.
    func report(_ event: ConnectionEvent) async {
        await Task { configuration.onConnectionEvent(event) }.value
    }

    static let pollTime = Duration.seconds(3)

    private func attempt(
        _ request: ParleyRequest, at endpoint: Endpoint, _ limit: Duration, _ wait: Duration,
        _ deadline: ContinuousClock.Instant
    ) async throws -> TransportResult {
        var request = request
        // The node gives up first, so that it can report the cause and whether a write was applied. A
        // renewal needs the time more than the report.
        request.add("timeout", max(request.isRenewal ? limit : limit * 0.8, .milliseconds(1)).parameter)
        do {
            let exchange = try HTTPExchange(request, to: endpoint, files: tlsFiles)
            return .answered(try await exchange.readAll(idleTimeout: limit + wait, until: deadline + wait))
        } catch let error as CurlError {
            return .failed(reason: error.reason, mayHaveArrived: error.reached)
        }
    }
}

/// Exponential backoff with jitter.
struct Backoff {
    private var limit = Duration.milliseconds(25)

    mutating func next() -> Duration {
        limit = min(limit * 2, .milliseconds(500))
        return limit * Double.random(in: 0.5...1)
    }
}
