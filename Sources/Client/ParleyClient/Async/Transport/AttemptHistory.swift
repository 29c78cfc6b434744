import JSON
import Primitives

/// The attempts of one async request: decides whether and when to retry, and which error to report.
struct AttemptHistory {
    private(set) lazy var idempotencyKey = randomID()
    private let isWrite: Bool
    /// The earliest time of the next attempt at any endpoint, and at single endpoints.
    private var earliest = ContinuousClock.now
    private var earliestByURL: [String: ContinuousClock.Instant] = [:]
    private var reasonsByURL: [String: String] = [:]
    private var lastProblem: Problem?
    /// The error of the first attempt that may have been applied.
    private(set) var unknownOutcome: ClientError?

    init(isWrite: Bool, idempotencyKey: String? = nil) {
        self.isWrite = isWrite
        if let idempotencyKey { self.idempotencyKey = idempotencyKey }
    }

    /// The error to throw if there is no further attempt.
    var error: ClientError {
        if let unknownOutcome { return unknownOutcome }
        if let lastProblem, [429, 507].contains(lastProblem.status) { return .refused(lastProblem) }
        return .unavailable(reasonsByURL.values.sorted().joined(separator: "; "), lastProblem)
    }

    func notBefore(_ endpoint: Endpoint) -> ContinuousClock.Instant {
        max(earliest, earliestByURL[endpoint.url] ?? earliest)
    }

    /// Returns the final response, or nil if the request should be retried.
    mutating func record(_ result: TransportResult, at endpoint: Endpoint, token: String?) throws(ClientError)
        -> ParleyResponse?
    {
        switch result {
        case .failed(let reason, let mayHaveArrived):
            recordFailure(reason, at: endpoint, mayBeApplied: mayHaveArrived, requestID: nil)
            return nil
        case .answered(let response) where response.status == 307 && response.header("parley-node") != nil:
            // Only the configured endpoints get the credentials, so the redirect is not followed.
            recordFailure("another node has this inbox", at: endpoint, mayBeApplied: false, requestID: nil)
            return nil
        case .answered(let response) where response.status < 400:
            endpoint.tokenSource?.markAccepted()
            return response
        case .answered(let response):
            let problem = Problem(response)
            // A proxy's response has neither `applied` nor `retry`.
            let mayBeApplied = !response.isRefusal
            let mayRetry = (try? response.json())?.text("retry").map { $0 != "no" } ?? problem.isTransient
            recordFailure(
                "\(problem)", at: endpoint, mayBeApplied: mayBeApplied, requestID: problem.requestID)
            lastProblem = problem
            if response.isOutcomeExpired { throw error }
            if response.header("idempotent-replayed") != nil, !mayBeApplied {
                guard mayRetry else { return response }
                // The cluster has stored a rejection such as `queue_full`, so this key can never be applied.
                (idempotencyKey, unknownOutcome) = (randomID(), nil)
            }
            if mayRetry || endpoint.expectsNewToken(after: problem, sent: token) {
                let time = ContinuousClock.now + (problem.retryAfter?.duration ?? .zero)
                if problem.status == 429 { earliest = time } else { earliestByURL[endpoint.url] = time }
                return nil
            }
            if let unknownOutcome, !response.settlesEarlierAttempts { throw unknownOutcome }
            return response
        }
    }

    private mutating func recordFailure(
        _ reason: String, at endpoint: Endpoint, mayBeApplied: Bool, requestID: String?
    ) {
        let reason = "\(endpoint): \(reason)"
        reasonsByURL[endpoint.url] = reason
        if isWrite, mayBeApplied, unknownOutcome == nil {
            unknownOutcome = .unknownOutcome(reason, requestID: requestID)
        }
    }
}

extension Endpoint {
    /// Whether the problem is a rejected token that has been replaced, or may be soon. Does not block.
    func expectsNewToken(after problem: Problem, sent token: String?) -> Bool {
        guard problem.status == 401, let token, let tokenSource else { return false }
        return tokenSource.replacement(for: token, until: .now) != .none
    }
}

private func randomID() -> String {
    hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
        + hexadecimal(UInt64.random(in: 0 ... .max), digits: 16)
}
