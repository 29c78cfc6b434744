import JSON
public import Primitives

/// A client that reaches a cluster through any of its endpoints, and fails over to the next one.
///
/// All methods block. A write that may have been applied is retried only if it is marked
/// ``ParleyRequest/isIdempotent``; otherwise it throws ``ClientError/unknownOutcome(_:requestID:)``.
public struct ClusterClient<Carrier: Transport> {
    /// The endpoints, in the order in which they are tried.
    public let endpoints: [Endpoint]
    /// The total timeout of a request, across all endpoints.
    public var timeout: Instant.Span

    private var carrier: Carrier
    /// The index of the endpoint to try first: the one that responded last.
    private var preferred = 0
    private var throttle: Throttle?

    /// Creates a client without connecting. `endpoints` must not be empty.
    public init(endpoints: [Endpoint], timeout: Instant.Span, carrier: Carrier) {
        precondition(!endpoints.isEmpty, "a client needs an endpoint")
        self.endpoints = endpoints
        self.timeout = timeout
        self.carrier = carrier
    }

    /// Sends the request and returns the first response with a status below 500. Follows one 307 redirect,
    /// such as to a participant's home node.
    ///
    /// Writes pass the remaining time to the node as `timeout`, and the client waits a second longer, so that
    /// the node can report the outcome.
    ///
    /// Within the timeout, a 429 is retried after its `Retry-After`, and a 401 if the endpoints'
    /// ``TokenSource`` has a new token.
    public mutating func perform(_ call: Call) throws(ClientError) -> Answer {
        try retrying(call, as: endpoints[preferred]) { client, call, timeout throws(ClientError) in
            try client.tryEndpoints(call, within: timeout)
        }
    }

    /// Like ``send(_:to:)``, but retries a 429 and a 401 as ``perform(_:)`` does.
    public mutating func askWithRetries(_ call: Call, at endpoint: Endpoint) -> Attempt {
        var failure: Attempt?
        do throws(ClientError) {
            let answer = try retrying(call, as: endpoint) { client, call, timeout throws(ClientError) in
                let attempt = client.ask(call, at: endpoint, within: timeout)
                if case .answered(let answer) = attempt { return answer }
                failure = attempt
                throw .unavailable("no response", nil)
            }
            return .answered(answer)
        } catch { return failure ?? .failed(reason: "\(error)", mayHaveArrived: false) }
    }

    private mutating func retrying(
        _ call: Call, as endpoint: Endpoint,
        _ send: (inout Self, Call, Instant.Span) throws(ClientError) -> Answer
    ) throws(ClientError) -> Answer {
        // A request with its own credentials does not use the endpoint's.
        let usesToken = !call.fields.contains { $0.name == "Authorization" }
        var policy = RetryPolicy(timeout: timeout, tokenSource: usesToken ? endpoint.tokenSource : nil)
        var next = (call: call, timeout: timeout)
        if let throttle, let delay = throttle.delay(for: call) {
            guard policy.wait(delay) else { return throttle.answer }
            next = (policy.shortened(call), policy.remaining)
        }
        while true {
            defer { next = (policy.shortened(call), policy.remaining) }
            let answer: Answer
            do throws(ClientError) { answer = try send(&self, next.call, next.timeout) } catch {
                guard policy.shouldRetry(after: error) else { throw error }
                continue
            }
            switch policy.decide(after: answer) {
            case .retry: continue
            case .awaitingToken: throw .unavailable("the token was rejected", Problem(answer))
            case .done:
                throttle = Throttle(call, answer) ?? throttle
                return answer
            }
        }
    }

    private mutating func tryEndpoints(
        _ call: Call, within timeout: Instant.Span
    ) throws(ClientError) -> Answer {
        var failover = Failover(call)
        let deadline = ContinuousClock.now + .nanoseconds(timeout.nanoseconds)
        var slowEndpoint: Endpoint?
        for step in 0..<endpoints.count {
            let place = (preferred + step) % endpoints.count
            let left = (deadline - ContinuousClock.now).span
            guard left > .zero else { break }
            let attempt = attempt(call, at: endpoints[place], left: left, others: endpoints.count - step - 1)
            switch failover.judge(attempt, at: endpoints[place]) {
            case .done(let answer):
                preferred = place
                return try follow(answer, call, until: deadline)
            case .next:
                let took = left - (deadline - ContinuousClock.now).span
                let usedShare = took.nanoseconds >= left.nanoseconds / Int64(endpoints.count - step) / 10 * 9
                if usedShare, case .failed(_, true) = attempt {
                    slowEndpoint = slowEndpoint ?? endpoints[place]
                }
            case .fail(let error):
                preferred = (place + 1) % endpoints.count
                throw error
            }
        }
        guard let slowEndpoint, let cause = quorumFailure(at: slowEndpoint, until: deadline) else {
            throw failover.exhausted
        }
        switch failover.exhausted {
        case .unavailable(let reason, nil): throw .unavailable("\(cause) (\(reason))", nil)
        case .unknownOutcome(let reason, let id): throw .unknownOutcome("\(reason); \(cause)", requestID: id)
        case let error: throw error
        }
    }

    /// Asks a node whether it lacks a quorum. Such a node waits for a leader before it rejects a request,
    /// which can take longer than its share of the timeout.
    private mutating func quorumFailure(
        at endpoint: Endpoint, until deadline: ContinuousClock.Instant
    ) -> String? {
        let limit = min((deadline - ContinuousClock.now).span, .milliseconds(500))
        let call = Call("GET", "/cluster", query: [("consistency", "stale")])
        guard limit >= .milliseconds(10), case .answered(let answer) = ask(call, at: endpoint, within: limit)
        else { return nil }
        return (try? answer.json())?.text("quorum_failure")
    }

    private mutating func follow(
        _ answer: Answer, _ call: Call, until deadline: ContinuousClock.Instant
    ) throws(ClientError) -> Answer {
        guard answer.status == 307, let location = answer.field("location"),
            let path = location.firstRange(of: call.path),
            let endpoint = Endpoint(location[..<path.lowerBound])?.with(credentialsOf: answer.endpoint)
        else { return answer }
        var failover = Failover(call)
        let left = max(.milliseconds(1), (deadline - ContinuousClock.now).span)
        switch failover.judge(attempt(call, at: endpoint, left: left, others: 0), at: endpoint) {
        case .done(let answer): return answer
        case .next: throw failover.exhausted
        case .fail(let error): throw error
        }
    }

    /// Sends the request and returns the response. Throws unless its status is 2xx.
    public mutating func succeed(_ call: Call) throws(ClientError) -> Answer {
        let answer = try perform(call)
        guard (200..<300).contains(answer.status) else { throw .refused(Problem(answer)) }
        return answer
    }

    /// Sends the request once to one endpoint, without failover.
    public mutating func ask(_ call: Call, at endpoint: Endpoint) -> Attempt {
        ask(call, at: endpoint, within: timeout)
    }

    mutating func ask(_ call: Call, at endpoint: Endpoint, within limit: Instant.Span) -> Attempt {
        carrier.perform(call, at: endpoint, timeout: limit, connectTimeout: min(limit, .seconds(1)))
    }

    /// Reads and idempotent writes share the remaining time with the endpoints after this one. Any other
    /// write gets all of it, because abandoning it would leave its outcome unknown. The connect timeout is
    /// always shared.
    private mutating func attempt(
        _ call: Call, at endpoint: Endpoint, left: Instant.Span, others: Int
    ) -> Attempt {
        let share = Instant.Span(nanoseconds: left.nanoseconds / Int64(others + 1))
        let connect = min(share, .seconds(others == 0 ? 5 : 1))
        guard call.isWrite else {
            return carrier.perform(call, at: endpoint, timeout: share, connectTimeout: connect)
        }
        var timed = call
        let limit = min(call.mayRepeat ? share : left, .seconds(60))
        timed.query.append(("timeout", "\(max(1, limit.milliseconds))ms"))
        let most = call.mayRepeat ? share : left + .seconds(1)
        return carrier.perform(timed, at: endpoint, timeout: most, connectTimeout: connect)
    }
}

extension Duration {
    /// This duration in nanoseconds, saturating on overflow.
    var span: Instant.Span {
        let (seconds, attoseconds) = components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        guard !overflow else { return Instant.Span(nanoseconds: seconds < 0 ? .min : .max) }
        return Instant.Span(nanoseconds: whole &+ attoseconds / 1_000_000_000)
    }
}
