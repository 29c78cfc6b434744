// W3C Trace Context support. Traces are kept in a separate table by connection, so an untraced request costs
// only a lookup in an empty table.
import API
import HTTP
import NodeSettings
import Primitives

/// A request in flight that carries a trace context.
struct TracedRequest {
    /// A request that takes longer than this counts as slow, unless the client asked to wait.
    static let slowThreshold = Instant.TimeAmount.seconds(1)

    /// The trace, with this node's span.
    let trace: TraceContext
    /// The caller's span.
    let parent: UInt64
    let method: HTTP.Method
    let route: RouteIndex?
    let began: Instant
    /// Whether the request waits, or has waited, for an event.
    var isHeld = false

    init(_ trace: TraceContext, span: UInt64, method: HTTP.Method, route: RouteIndex?, began: Instant) {
        self.trace = trace.child(span)
        parent = trace.span
        self.method = method
        self.route = route
        self.began = began
    }

    /// Returns the log event for the response. It is a warning if the request failed on the server or was
    /// slow.
    func event(
        status: Int, problem: ProblemCode? = nil, requestID: String?, at now: Instant
    ) -> TraceEvent {
        let duration = now - began
        let kind = TraceEvent.Kind.responded(
            method: method.name.description, route: route?.entry.pattern ?? "none", status: status,
            problem: problem?.name, duration: duration)
        let failed = status >= 500 && status != 501
        return TraceEvent(
            kind: kind, trace: trace, parent: parent, requestID: requestID,
            isWarning: failed || (duration >= Self.slowThreshold && !isHeld))
    }
}
