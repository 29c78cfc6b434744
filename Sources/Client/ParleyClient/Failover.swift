// Decides when to fail over to the next endpoint. This is the only code that decides whether a write with an
// unknown outcome is retried.
//
//   result                                  read     idempotent write     other write
//   2xx, 3xx, or a node's 4xx               done     done                 done
//   a proxy's 4xx                           done     done, in doubt       outcome unknown
//   never reached the node                  next     next                 next
//   a node's 5xx with applied "no"          next     next                 next
//   any other 5xx, also a proxy's 503       next     next, in doubt       outcome unknown
//   failed, may have reached the node       next     next, in doubt       outcome unknown

/// Tracks the attempts of one request across the endpoints. Each endpoint is tried once.
struct Failover {
    /// The action to take after an attempt.
    enum Decision {
        /// Return the response.
        case done(ParleyResponse)
        /// Try the next endpoint, or fail with ``exhausted`` if there is none.
        case next
        /// Give up, because a retry could apply the write twice.
        case fail(ClientError)
    }

    private let isWrite: Bool
    private let isIdempotent: Bool
    private var reasons: [String] = []
    private var problem: Problem?
    /// The error of the first attempt whose outcome is unknown, if the write was then retried.
    private(set) var unknownOutcome: ClientError?

    init(_ request: ParleyRequest) {
        isWrite = request.isWrite
        isIdempotent = request.isIdempotent
    }

    /// The error to throw when all endpoints have failed.
    var exhausted: ClientError { unknownOutcome ?? unavailable }

    /// Why no endpoint has served the request, whether or not a write is in doubt.
    var unavailable: ClientError {
        .unavailable(
            reasons.isEmpty
                ? "the timeout expired before any node was tried" : reasons.joined(separator: "; "),
            problem)
    }

    /// Decides how to proceed after an attempt at `endpoint`.
    mutating func evaluate(_ attempt: TransportResult, at endpoint: Endpoint) -> Decision {
        switch attempt {
        case .failed(let reason, let mayHaveArrived):
            let reason = "\(endpoint): \(reason)"
            if isWrite && mayHaveArrived { return decide(.unknownOutcome(reason, requestID: nil)) }
            reasons.append(reason)
            return .next
        case .answered(let response):
            guard response.status >= 400 else { return .done(response) }
            let problem = Problem(response)
            if isWrite, !response.isRefusal,
                case .fail(let error) = decide(
                    .unknownOutcome("\(endpoint): \(problem)", requestID: problem.requestID))
            {
                return .fail(error)
            }
            guard response.status >= 500 else { return .done(response) }
            // Keep the first error response, because the nodes tried later often only repeat the same error.
            self.problem = self.problem ?? problem
            reasons.append("\(endpoint): \(problem)")
            return .next
        }
    }

    /// Handles a write that may have been applied: tries another node only if the request is idempotent, and
    /// otherwise fails.
    private mutating func decide(_ unknownOutcome: ClientError) -> Decision {
        guard isIdempotent else { return .fail(unknownOutcome) }
        self.unknownOutcome = self.unknownOutcome ?? unknownOutcome
        return .next
    }
}
