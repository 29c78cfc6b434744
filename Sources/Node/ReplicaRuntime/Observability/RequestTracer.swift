package import API
import HTTP
package import NodeServices
import NodeSettings
import Platform
package import Primitives
import Replication

/// Creates this node's spans for requests that carry a W3C trace context, and logs them.
package final class RequestTracer: EnvironmentAccess {
    package let environment: NodeEnvironment
    /// The traced requests in flight.
    private var traced: [RequestHandle: TracedRequest] = [:]
    /// Generates this node's span IDs.
    private var spans = SeededRandom(seed: Entropy.seed())
    /// When a traced request last caused a warning.
    private var lastWarning = Instant.zero

    init(environment: NodeEnvironment) {
        self.environment = environment
    }

    func requestClosed(_ handle: RequestHandle) { traced[handle] = nil }

    package func nextSpanID() -> UInt64 { spans.next() }

    func begin(_ trace: TraceContext, method: HTTP.Method, route: RouteIndex?, on handle: RequestHandle) {
        traced[handle] = TracedRequest(trace, span: nextSpanID(), method: method, route: route, began: now)
    }

    package func trace(of handle: RequestHandle) -> TraceContext? {
        traced.isEmpty ? nil : traced[handle]?.trace
    }

    /// Marks a request as deliberately waiting, such as a long poll, so that it is not logged as slow.
    func markParked(_ handle: RequestHandle) { traced[handle]?.isHeld = true }

    /// Logs the delivery of a traced message, and gives the message this node's span.
    package func logDelivery(of item: inout InboxItem) {
        guard let trace = item.trace else { return }
        let span = trace.child(nextSpanID())
        item.trace = span
        let kind = TraceEvent.Kind.delivered(from: item.from, channel: item.channel)
        report(.request(TraceEvent(kind: kind, trace: span, parent: trace.span, requestID: "\(item.id)")))
    }

    /// The minimum time between warnings about traced requests, so that clients cannot flood the log.
    private static var minWarningInterval: Instant.TimeAmount { .milliseconds(10) }

    /// Adds the trace to a traced request's response and logs the result.
    func endTrace(of handle: RequestHandle, _ response: inout Response, using native: HTTPAPI) {
        guard !traced.isEmpty, let request = traced.removeValue(forKey: handle) else { return }
        native.add(request.trace, to: &response)
        let id = response.fieldText("Parley-Request-Id")
        var event = request.event(
            status: response.status, problem: response.problem, requestID: id, at: Clock.now())
        if event.isWarning {
            event.isWarning = now - lastWarning >= Self.minWarningInterval
            if event.isWarning { lastWarning = now }
        }
        report(.request(event))
    }

    /// Logs that this node, as leader, accepted or rejected a traced write from a follower.
    func logForwardedWrite(
        _ id: RequestID, _ trace: TraceContext, from peer: NodeID, _ reason: ForwardRejection.Reason?
    ) {
        let kind = TraceEvent.Kind.forwardedWrite(from: name(of: peer), rejection: reason.map { "\($0)" })
        let own = trace.child(nextSpanID())
        report(.request(TraceEvent(kind: kind, trace: own, parent: trace.span, requestID: "\(id)")))
    }
}
