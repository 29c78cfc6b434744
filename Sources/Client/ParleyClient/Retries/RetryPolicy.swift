import Glibc
public import Primitives

/// Makes the blocking client wait between the rounds of a request, if ``AttemptHistory`` allows another.
/// A 401 is retried when a new token is available. A 429, or a 503 from an overloaded server, is retried
/// after its `Retry-After`.
struct RetryPolicy {
    enum Decision {
        case retry
        /// The response is final.
        case done
        /// The deadline passed while the client was still waiting for the rejected token to be replaced.
        case awaitingToken
    }

    /// The minimum time that must remain for a retry. With less, the retry could time out and turn a clear
    /// rejection into an unknown outcome.
    private static let minimumAttempt = Duration.milliseconds(400)
    /// Limits the retries after a 401, in case a token source returns a different token each time.
    private static let maxTokenRetries = 8
    /// A request that was open for this long outlived its token, as a long wait may do any number of times.
    private static let longAttempt: Duration = .seconds(1)

    private let started = ContinuousClock.now
    private let deadline: ContinuousClock.Instant
    private let tokenSource: TokenSource?
    private var sentToken: String?
    private var tokenRetries = 0
    private var sentAt: ContinuousClock.Instant = .now

    init(timeout: Instant.TimeAmount, tokenSource: TokenSource?) {
        deadline = started + .nanoseconds(timeout.nanoseconds)
        self.tokenSource = tokenSource
        sentToken = tokenSource?.token
    }

    /// The time until the deadline.
    var remaining: Instant.TimeAmount { max(.milliseconds(1), (deadline - .now).span) }

    /// Waits for a login, if the token comes from an identity file. Returns whether the token changed.
    mutating func prepareAttempt() throws(ClientError) -> Bool {
        defer { sentAt = .now }
        guard let identity = tokenSource?.identity else { return false }
        try identity.blockUntilReady(deadline: deadline)
        let token: String = identity.token
        return exchange(&sentToken, with: token) != token
    }

    mutating func decide(after response: ParleyResponse) -> Decision {
        if response.status == 401 { return replaceToken() }
        if response.status < 400 { tokenSource?.markAccepted() }
        return response.status == 429 && wait(response.retryAfter) ? .retry : .done
    }

    /// Whether to retry after every endpoint has failed. Only a 503 with the code `overloaded`, or with no
    /// code (from a proxy), is retried. A node sends any other 503 only after waiting for the problem to
    /// clear, so a retry is unlikely to help.
    mutating func shouldRetry(after error: ClientError) -> Bool {
        guard case .unavailable(_, let problem?) = error, problem.status == 503 else { return false }
        return ["overloaded", ""].contains(problem.code) && wait(problem.retryAfter)
    }

    /// Sleeps for `delay` and returns true, if that leaves time for another attempt.
    mutating func wait(_ delay: Instant.TimeAmount?) -> Bool {
        guard let delay else { return false }
        let earliest = ContinuousClock.now + .nanoseconds(max(delay, .milliseconds(50)).nanoseconds)
        let latest = deadline - Self.minimumAttempt
        guard earliest <= latest else { return false }
        // Add jitter, so that clients that share a rate limit do not all retry at the same time.
        Self.sleep(until: min(earliest + .milliseconds(Int.random(in: 0...200)), latest))
        sentToken = tokenSource?.token
        return true
    }

    /// Returns the request to send as a retry, with a long poll's `wait` reduced by the time already spent. A
    /// request with an idempotency key is returned unchanged, because its retry must be identical.
    func shortened(_ request: ParleyRequest) -> ParleyRequest {
        guard !request.hasHeader("Idempotency-Key"),
            let index = request.query.firstIndex(where: { $0.name == "wait" }),
            let text = request.query[index].value, text.hasSuffix("ms"), let wait = Int64(text.dropLast(2)),
            wait > 0
        else { return request }
        var request = request
        request.query[index].value = "\(max(1, wait - (ContinuousClock.now - started).span.milliseconds))ms"
        return request
    }

    private mutating func replaceToken() -> Decision {
        if sentAt + Self.longAttempt <= .now { tokenRetries = 0 }
        guard let tokenSource, let rejected = sentToken, tokenRetries < Self.maxTokenRetries else {
            return .done
        }
        switch tokenSource.replacement(for: rejected, until: deadline) {
        case .none: return .done
        case .pending: return .awaitingToken
        case .found:
            tokenRetries += 1
            sentToken = tokenSource.token
            return .retry
        }
    }

    static func sleep(until end: ContinuousClock.Instant) {
        while case let remaining = (end - .now).span, remaining > .zero {
            usleep(UInt32(min(remaining, .milliseconds(500)).microseconds))
        }
    }
}

/// Remembers a 429 response whose `Retry-After` was longer than the request's timeout. Until that time has
/// passed, a caller that repeats the request gets the remembered response, and nothing is sent to the node.
struct Throttle {
    private let method: String
    private let path: String
    private let end: ContinuousClock.Instant
    let response: ParleyResponse

    init?(_ request: ParleyRequest, _ response: ParleyResponse) {
        guard response.status == 429, let delay = response.retryAfter,
            Problem(response).code == "rate_limited"
        else { return nil }
        (method, path, self.response) = (request.method, request.path, response)
        end = .now + .nanoseconds(delay.nanoseconds)
    }

    /// Returns how long the request must still wait; nil if it may be sent.
    func delay(for request: ParleyRequest) -> Instant.TimeAmount? {
        let remaining = (end - .now).span
        return request.method == method && request.path == path && remaining > .zero ? remaining : nil
    }
}

extension ParleyResponse {
    /// The delay in the `Retry-After` header, capped at an hour. Only seconds are parsed, because Parley
    /// never sends the header's date format.
    public var retryAfter: Instant.TimeAmount? {
        header("retry-after").flatMap { UInt32($0) }.map { .seconds(Int(min($0, 3_600))) }
    }
}
