public import Primitives

/// An error response of a node (`application/problem+json`, RFC 9457).
public struct Problem: Sendable, CustomStringConvertible {
    /// The HTTP status code.
    public var status: Int
    /// The stable error code, such as `precondition_failed`; empty if the response has none.
    public var code: String
    /// A human-readable explanation.
    public var detail: String
    /// Whether a write was applied: `no`, `unknown`, or nil if the response does not specify it.
    public var applied: String?
    /// The ID that the cluster assigned to the request.
    public var requestID: String?
    /// The raw response body.
    public var body: [UInt8]
    /// The response's `Retry-After`.
    public var retryAfter: Instant.TimeAmount?

    /// A one-line, human-readable description.
    public var description: String {
        let name = code.isEmpty ? "status \(status)" : code
        return detail.isEmpty ? name : "\(name): \(detail)"
    }
}

/// A failed request. The cases distinguish a rejection, an unavailable cluster and an unknown outcome.
public enum ClientError: Error, Sendable, CustomStringConvertible {
    /// The cluster rejected the request. A write was not applied.
    case refused(Problem)
    /// No endpoint could serve the request. A write was not applied; retry later.
    case unavailable(String, Problem?)
    /// The write may or may not have been applied.
    case unknownOutcome(String, requestID: String?)
    /// The response could not be parsed.
    case malformed(String, Endpoint)

    /// A one-line, human-readable description.
    public var description: String {
        switch self {
        case .refused(let problem): return problem.description
        case .unavailable(let reason, let problem):
            return problem.map { "\($0)" } ?? reason
        case .unknownOutcome(let reason, let id):
            let request = id.map { " (request \($0))" } ?? ""
            return "the outcome is unknown, the write may have happened: \(reason)\(request)"
        case .malformed(let reason, let endpoint):
            return "\(endpoint) sent a malformed response: \(reason)"
        }
    }
}
