public import Primitives

/// A log event for a traced request. Requests without a trace are only counted.
public struct RequestNews: Sendable, CustomStringConvertible {
    /// The kinds of event.
    public enum Deed: Sendable {
        /// The response was sent after this duration. `problem` is the error code, if there is one.
        case answered(method: String, route: String, status: Int, problem: String?, took: Instant.Span)
        /// The leader accepted or rejected a write that another node forwarded.
        case tookWrite(from: String, refusal: String?)
        /// A message from another node was delivered to the inbox.
        case delivered(from: String, channel: String)
    }

    /// The kind of event and its details.
    public var deed: Deed
    /// The trace, with this node's span.
    public var trace: TraceContext
    /// The parent of this node's span.
    public var parent: UInt64
    /// The request's ID, if it has one.
    public var requestID: String?
    /// Whether the event should be logged as a warning.
    public var isTrouble = false

    /// A human-readable log line.
    public var description: String {
        switch deed {
        case .answered(let method, let route, let status, let problem, let took):
            let microseconds = max(0, took.microseconds)
            let fraction = String(1000 + microseconds % 1000).dropFirst()
            let outcome = problem.map { "\(status) \($0)" } ?? "\(status)"
            return "\(method) \(route): \(outcome) in \(microseconds / 1000).\(fraction) ms"
        case .tookWrite(let peer, nil): return "accepted a write from \(peer)"
        case .tookWrite(let peer, let refusal?): return "rejected a write from \(peer): \(refusal)"
        case .delivered(let sender, let channel): return "message from \(sender) in channel \(channel)"
        }
    }
}
