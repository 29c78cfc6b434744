public import Primitives

/// A log event for a traced request. Requests without a trace are only counted.
public struct TraceEvent: Sendable, CustomStringConvertible {
    /// The kinds of event.
    public enum Kind: Sendable {
        /// The response was sent after this duration. `problem` is the error code, if there is one.
        case responded(
            method: String, route: String, status: Int, problem: String?, duration: Instant.TimeAmount)
        /// The leader accepted or rejected a write that another node forwarded.
        case forwardedWrite(from: String, rejection: String?)
        /// A message from another node was delivered to the inbox.
        case delivered(from: String, channel: String)
    }

    /// The kind of event and its details.
    public var kind: Kind
    /// The trace, with this node's span.
    public var trace: TraceContext
    /// The parent of this node's span.
    public var parent: UInt64
    /// The request's ID, if it has one.
    public var requestID: String?
    /// Whether the event should be logged as a warning.
    public var isWarning: Bool

    package init(
        kind: Kind, trace: TraceContext, parent: UInt64, requestID: String? = nil, isWarning: Bool = false
    ) {
        self.kind = kind
        self.trace = trace
        self.parent = parent
        self.requestID = requestID
        self.isWarning = isWarning
    }

    /// A human-readable log line.
    public var description: String {
        switch kind {
        case .responded(let method, let route, let status, let problem, let duration):
            let microseconds = max(0, duration.microseconds)
            let fraction = String(1000 + microseconds % 1000).dropFirst()
            let outcome = problem.map { "\(status) \($0)" } ?? "\(status)"
            return "\(method) \(route): \(outcome) in \(microseconds / 1000).\(fraction) ms"
        case .forwardedWrite(let peer, nil): return "accepted a write from \(peer)"
        case .forwardedWrite(let peer, let rejection?): return "rejected a write from \(peer): \(rejection)"
        case .delivered(let sender, let channel): return "message from \(sender) in channel \(channel)"
        }
    }
}
