import JSON
public import Primitives

/// A client that reaches a cluster through any of its endpoints, and fails over to the next one.
///
/// All methods block. A write that may have been applied is retried only if it is marked
/// ``ParleyRequest/isIdempotent``; otherwise it throws ``ClientError/unknownOutcome(_:requestID:)``.
public struct ClusterClient<ClientTransport: Transport> {
    /// The endpoints, in the order in which they are tried.
    public let endpoints: [Endpoint]
    /// The total timeout of a request, across all endpoints.
    public var timeout: Instant.TimeAmount

    private var transport: ClientTransport
    /// The index of the endpoint to try first: the one that responded last.
    private var preferred = 0
    private var throttle: Throttle?
    private var isRenewing: Bool = false
    /// The connect timeout while other endpoints remain to be tried.
    private static var connectTimeout: Instant.TimeAmount { .seconds(1) }

    /// Creates a client without connecting. `endpoints` must not be empty.
    public init(endpoints: [Endpoint], timeout: Instant.TimeAmount, transport: ClientTransport) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        self.endpoints = endpoints
        self.timeout = timeout
        self.transport = transport
    }

    /// Sends the request and returns the first response with a status below 500. Follows one 307 redirect,
    /// such as to the node that holds a message inbox.
    ///
    /// A write passes the remaining time to the node as `timeout`. The client waits a second longer, so that
    /// the node can report the outcome.
    ///
    /// Within the timeout, a 429 is retried after its `Retry-After`, and a 401 is retried if the endpoints'
    /// ``TokenSource`` has a new token.
    public mutating func perform(_ request: ParleyRequest) throws(ClientError) -> ParleyResponse {
        var history: AttemptHistory = AttemptHistory(request, .failover)
        let response: ParleyResponse
        do throws(ClientError) {
            response = try retrying(request, as: endpoints[preferred]) {
                client, request, timeout throws(ClientError) in
                try client.tryEndpoints(request, within: timeout, history: &history)
            }
        } catch {
            throw history.unknownOutcome ?? error
        }
        return try history.conclude(with: response)
    }

    /// Runs a request that must succeed within the `remaining` time of a lease, which replaces ``timeout``.
    package mutating func renewing<Output>(
        within remaining: Instant.TimeAmount, _ request: (inout Self) throws(ClientError) -> Output
    ) throws(ClientError) -> Output {
        let usualTimeout: Instant.TimeAmount = timeout
        timeout = min(max(remaining, .milliseconds(1)), RenewalBudget.maxBlockingCall.span)
        isRenewing = true
        defer {
            timeout = usualTimeout
            isRenewing = false
        }
        return try request(&self)
    }

    /// Like ``send(_:to:)``, but retries a 429 and a 401 as ``perform(_:)`` does.
    public mutating func sendWithRetries(_ request: ParleyRequest, to endpoint: Endpoint) -> TransportResult {
        var history: AttemptHistory = AttemptHistory(request, .oneEndpoint)
        var failure: TransportResult?
        do throws(ClientError) {
            let response = try retrying(request, as: endpoint) {
                client, request, timeout throws(ClientError) in
                let attempt = client.send(request, to: endpoint, within: timeout)
                if let response = try? history.record(attempt, at: endpoint) { return response }
                failure = attempt
                throw .unavailable("no response", nil)
            }
            return .answered(response)
        } catch { return failure ?? .failed(reason: "\(error)", mayHaveArrived: false) }
    }

    private mutating func retrying(
        _ request: ParleyRequest, as endpoint: Endpoint,
        _ operation: (inout Self, ParleyRequest, Instant.TimeAmount) throws(ClientError) -> ParleyResponse
    ) throws(ClientError) -> ParleyResponse {
        // A request with its own credentials does not use the endpoint's.
        let usesToken = !request.hasHeader("Authorization")
        var policy = RetryPolicy(timeout: timeout, tokenSource: usesToken ? endpoint.tokenSource : nil)
        var next = (call: request, timeout: timeout)
        if let throttle, let delay = throttle.delay(for: request) {
            guard policy.wait(delay) else { return throttle.response }
            next = (policy.shortened(request), policy.remaining)
        }
        while true {
            defer { next = (policy.shortened(request), policy.remaining) }
            if try policy.prepareAttempt() { next = (policy.shortened(request), policy.remaining) }
            let response: ParleyResponse
            do throws(ClientError) { response = try operation(&self, next.call, next.timeout) } catch {
                guard policy.shouldRetry(after: error) else { throw error }
                continue
            }
            switch policy.decide(after: response) {
            case .retry: continue
            case .awaitingToken: throw .unavailable("the token was rejected", Problem(response))
            case .done:
                throttle = Throttle(request, response) ?? throttle
                return response
            }
        }
    }

    private mutating func tryEndpoints(
        _ request: ParleyRequest, within timeout: Instant.TimeAmount, history: inout AttemptHistory
    ) throws(ClientError) -> ParleyResponse {
        history.startRound()
        let deadline = ContinuousClock.now + .nanoseconds(timeout.nanoseconds)
        var slowEndpoint: Endpoint?
        var slowConnections: Int = 0
        for step in 0..<endpoints.count {
            let index = (preferred + step) % endpoints.count
            let remaining = (deadline - ContinuousClock.now).span
            guard remaining > .zero else { break }
            let attempt = attempt(
                request, at: endpoints[index], remaining: remaining, others: endpoints.count - step - 1)
            let response: ParleyResponse?
            do throws(ClientError) { response = try history.record(attempt, at: endpoints[index]) } catch {
                preferred = (index + 1) % endpoints.count
                throw error
            }
            if let response {
                preferred = index
                return try followRedirect(response, request, until: deadline, history: &history)
            }
            let took = remaining - (deadline - ContinuousClock.now).span
            let usedShare = took.nanoseconds >= remaining.nanoseconds / Int64(endpoints.count - step) / 10 * 9
            if usedShare, case .failed(_, true) = attempt { slowEndpoint = slowEndpoint ?? endpoints[index] }
            if took * 2 >= Self.connectTimeout, case .failed(_, false) = attempt { slowConnections += 1 }
        }
        // Busy nodes are slow to finish a TLS handshake, whereas stopped ones refuse at once.
        let remaining: Instant.TimeAmount = (deadline - ContinuousClock.now).span
        if slowConnections == endpoints.count, remaining >= Self.connectTimeout {
            return try tryEndpoints(request, within: remaining, history: &history)
        }
        if isRenewing, let index = slowEndpoint.flatMap(endpoints.firstIndex) {
            // A paused node must not use up most of the next renewal's time too.
            preferred = (index + 1) % endpoints.count
        }
        if let slowEndpoint, let cause = quorumFailure(at: slowEndpoint, until: deadline) {
            history.recordTimeoutCause(cause)
        }
        throw history.unavailable
    }

    /// Asks a node whether it has lost its quorum, to explain a timeout. A node without a quorum first waits
    /// for a leader, so a request can time out before the node reports that cause.
    private mutating func quorumFailure(
        at endpoint: Endpoint, until deadline: ContinuousClock.Instant
    ) -> String? {
        let limit = min((deadline - ContinuousClock.now).span, .milliseconds(500))
        let request = ParleyRequest("GET", "/cluster", query: [("consistency", "stale")])
        guard limit >= .milliseconds(10),
            case .answered(let response) = send(request, to: endpoint, within: limit)
        else { return nil }
        return (try? response.json())?.text("quorum_failure")
    }

    private mutating func followRedirect(
        _ response: ParleyResponse, _ request: ParleyRequest, until deadline: ContinuousClock.Instant,
        history: inout AttemptHistory
    ) throws(ClientError) -> ParleyResponse {
        guard response.status == 307, let location = response.header("location"),
            let path = location.firstRange(of: request.path),
            let endpoint = Endpoint(location[..<path.lowerBound])?.with(credentialsOf: response.endpoint)
        else { return response }
        var redirect: AttemptHistory = AttemptHistory(request, .failover)
        defer { history.recordRedirect(redirect) }
        let remaining = max(.milliseconds(1), (deadline - ContinuousClock.now).span)
        let result: TransportResult = attempt(request, at: endpoint, remaining: remaining, others: 0)
        guard let response = try redirect.record(result, at: endpoint) else { throw redirect.error }
        return response
    }

    /// Sends the request and returns the response. Throws unless its status is 2xx.
    public mutating func sendChecked(_ request: ParleyRequest) throws(ClientError) -> ParleyResponse {
        let response = try perform(request)
        guard (200..<300).contains(response.status) else { throw .refused(Problem(response)) }
        return response
    }

    /// Sends the request once to one endpoint, without failover.
    public mutating func send(_ request: ParleyRequest, to endpoint: Endpoint) -> TransportResult {
        do throws(ClientError) {
            try endpoint.identity?.blockUntilReady(deadline: .now + timeout.duration)
        } catch {
            return .failed(reason: "\(error)", mayHaveArrived: false)
        }
        return send(request, to: endpoint, within: timeout)
    }

    mutating func send(_ request: ParleyRequest, to endpoint: Endpoint, within limit: Instant.TimeAmount)
        -> TransportResult
    {
        transport.perform(request, at: endpoint, timeout: limit, connectTimeout: min(limit, .seconds(1)))
    }

    /// Sends the request once, to one endpoint. A read or an idempotent write shares the remaining time with
    /// the endpoints not yet tried. Any other write gets all of that time, because abandoning it would leave
    /// its outcome unknown. The connect timeout is always shared.
    private mutating func attempt(
        _ request: ParleyRequest, at endpoint: Endpoint, remaining: Instant.TimeAmount, others: Int
    ) -> TransportResult {
        var share = Instant.TimeAmount(nanoseconds: remaining.nanoseconds / Int64(others + 1))
        let connect = min(share, others == 0 ? .seconds(5) : Self.connectTimeout)
        if isRenewing, others > 0 { share = RenewalBudget.attemptTimeout(remaining: remaining.duration).span }
        guard request.isWrite else {
            var read: ParleyRequest = request
            let patience: Int64 = max(1, share.milliseconds * 4 / 5)
            if request.path == "/kv", endpoint.namespace != nil, patience < 5_000,
                !request.query.contains(where: { $0.name == "timeout" || $0.name == "wait" })
            {
                // Only the node knows which shard is unavailable. By default it gives up after 5 s.
                read.query.append(("timeout", "\(patience)ms"))
            }
            return transport.perform(read, at: endpoint, timeout: share, connectTimeout: connect)
        }
        var timed = request
        let limit = min(request.isIdempotent ? share : remaining, .seconds(60))
        timed.query.append(("timeout", "\(max(1, limit.milliseconds))ms"))
        let attemptTimeout = request.isIdempotent ? share : remaining + .seconds(1)
        return transport.perform(timed, at: endpoint, timeout: attemptTimeout, connectTimeout: connect)
    }
}

extension Duration {
    /// This duration in nanoseconds, saturating on overflow.
    var span: Instant.TimeAmount {
        let (seconds, attoseconds) = components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        guard !overflow else { return Instant.TimeAmount(nanoseconds: seconds < 0 ? .min : .max) }
        return Instant.TimeAmount(nanoseconds: whole &+ attoseconds / 1_000_000_000)
    }
}
