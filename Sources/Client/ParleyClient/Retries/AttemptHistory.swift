// Both clients record each attempt here. A write is in doubt after a failure that may have reached a node,
// and after any error but a node's refusal. It is then repeated only if that can't apply it twice.
//
//   result                                  read     repeatable write     other write
//   2xx, 3xx                                done     done                 done
//   never reached the node                  next     next                 next
//   failed, may have reached the node       next     next, in doubt       outcome unknown
//   a node's refusal                        policy   policy               policy
//   any other error, such as a proxy's      policy   policy, in doubt     outcome unknown

import JSON
import Primitives

/// The attempts of one request: decides whether it may be sent again, and which error to report.
struct AttemptHistory {
    /// Which writes are repeatable besides the idempotent ones, and which errors lead to the next endpoint.
    enum Policy {
        /// For the blocking client: no other write, and a 5xx. ``RetryPolicy`` may then start another round.
        case failover
        /// Like ``failover``, but a write with an `Idempotency-Key` is repeatable too.
        case oneEndpoint
        /// For the async client: every write, because it gets a key, and each error that its node marks as
        /// retryable.
        case untilDeadline
    }

    /// The key that the next attempt must have, if the policy adds one.
    private(set) var idempotencyKey: String?
    /// The error of the first attempt that may have been applied.
    private(set) var unknownOutcome: ClientError?
    private let policy: Policy
    private let isWrite: Bool
    private let isRepeatable: Bool
    /// The earliest time of the next attempt at any endpoint, and at single endpoints.
    private var earliest: ContinuousClock.Instant = .now
    private var earliestByURL: [String: ContinuousClock.Instant] = [:]
    /// The latest failure of each endpoint.
    private var failures: [(url: String, reason: String)] = []
    private var problem: Problem?
    private var timeoutCause: String?

    init(_ request: ParleyRequest, _ policy: Policy) {
        self.policy = policy
        isWrite = request.isWrite
        if policy == .untilDeadline, request.isWrite, !request.isIdempotent {
            idempotencyKey = request.idempotencyKey ?? randomID()
        }
        isRepeatable =
            request.isIdempotent || idempotencyKey != nil
            || policy == .oneEndpoint && request.hasHeader("Idempotency-Key")
    }

    // MARK: Attempts

    /// Returns the response that ends the search for an endpoint, or nil if the next one should be tried.
    /// Throws if the request must not be sent again.
    mutating func record(
        _ result: TransportResult, at endpoint: Endpoint, expectsNewToken: (Problem) -> Bool = { _ in false }
    ) throws(ClientError) -> ParleyResponse? {
        switch result {
        case .failed(let reason, let mayHaveArrived):
            try recordFailure(reason, at: endpoint, mayBeApplied: mayHaveArrived)
            return nil
        case .answered(let response) where response.status < 400:
            guard policy == .untilDeadline, response.status == 307, response.header("parley-node") != nil
            else { return response }
            // Only the configured endpoints get the credentials, so the redirect is not followed.
            try recordFailure("another node has this inbox", at: endpoint, mayBeApplied: false)
            return nil
        case .answered(let response):
            let problem: Problem = Problem(response)
            try recordFailure(
                "\(problem)", at: endpoint, mayBeApplied: isWrite && !response.isRefusal,
                requestID: problem.requestID)
            guard policy == .untilDeadline else {
                // Keep the first problem, because the nodes tried later often only repeat it.
                self.problem = self.problem ?? problem
                return response.status < 500 ? response : nil
            }
            self.problem = problem
            return try followAdvice(of: response, problem, at: endpoint, expectsNewToken)
        }
    }

    /// Forgets why the endpoints have failed, but not that a write is in doubt.
    mutating func startRound() { (failures, problem, timeoutCause) = ([], nil, nil) }

    /// Takes over the doubt of the attempt that followed a redirect.
    mutating func recordRedirect(_ redirect: AttemptHistory) {
        unknownOutcome = unknownOutcome ?? redirect.unknownOutcome
    }

    /// Adds a node's explanation for the timeouts to the errors.
    mutating func recordTimeoutCause(_ cause: String) {
        timeoutCause = cause
        if case .unknownOutcome(let reason, let id)? = unknownOutcome {
            unknownOutcome = .unknownOutcome("\(reason); \(cause)", requestID: id)
        }
    }

    /// When the `Retry-After` of earlier responses allows the next attempt at an endpoint.
    func notBefore(_ endpoint: Endpoint) -> ContinuousClock.Instant {
        max(earliest, earliestByURL[endpoint.url] ?? earliest)
    }

    private mutating func recordFailure(
        _ reason: String, at endpoint: Endpoint, mayBeApplied: Bool, requestID: String? = nil
    ) throws(ClientError) {
        let reason: String = "\(endpoint): \(reason)"
        failures.removeAll { $0.url == endpoint.url }
        failures.append((endpoint.url, reason))
        guard isWrite, mayBeApplied else { return }
        unknownOutcome = unknownOutcome ?? .unknownOutcome(reason, requestID: requestID)
        guard isRepeatable else { throw error }
    }

    /// Applies an error's `retry` field and `Retry-After`. Returns the response if it is final.
    private mutating func followAdvice(
        of response: ParleyResponse, _ problem: Problem, at endpoint: Endpoint,
        _ expectsNewToken: (Problem) -> Bool
    ) throws(ClientError) -> ParleyResponse? {
        if response.isOutcomeExpired { throw error }
        // A proxy's response has no `retry`.
        let mayRetry: Bool = (try? response.json())?.text("retry").map { $0 != "no" } ?? problem.isTransient
        if response.header("idempotent-replayed") != nil, response.isRefusal {
            guard mayRetry else { return response }
            // The cluster has stored a rejection such as `queue_full`, so this key can never be applied.
            if idempotencyKey != nil { idempotencyKey = randomID() }
            unknownOutcome = nil
        }
        guard mayRetry || expectsNewToken(problem) else { return try conclude(with: response) }
        let time: ContinuousClock.Instant = .now + (problem.retryAfter?.duration ?? .zero)
        if problem.status == 429 { earliest = time } else { earliestByURL[endpoint.url] = time }
        return nil
    }

    // MARK: Results

    /// Returns the last response, unless it is a rejection that would hide that a write is in doubt.
    func conclude(with response: ParleyResponse) throws(ClientError) -> ParleyResponse {
        if let unknownOutcome, response.status >= 400, !response.settlesEarlierAttempts {
            throw unknownOutcome
        }
        return response
    }

    /// The error to throw if there is no further attempt.
    var error: ClientError {
        if let unknownOutcome { return unknownOutcome }
        if policy == .untilDeadline, let problem, [429, 507].contains(problem.status) {
            return .refused(problem)
        }
        return unavailable
    }

    /// Why no endpoint has served the request, whether or not a write is in doubt.
    var unavailable: ClientError {
        let reasons: String =
            failures.isEmpty
            ? "the timeout expired before any node was tried" : failures.map(\.reason).joined(separator: "; ")
        guard let timeoutCause, problem == nil else { return .unavailable(reasons, problem) }
        return .unavailable("\(timeoutCause) (\(reasons))", nil)
    }
}

private func randomID() -> String {
    hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
        + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
}
