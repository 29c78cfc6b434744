// W3C Trace Context: reads the caller's trace context from a request and reports it in the response. The node
// runtime propagates the context while it handles the request. Parley never starts a trace itself.

public import HTTP
public import Primitives

extension HTTPAPI {
    /// Returns the request's W3C trace context; nil if it is absent or invalid.
    ///
    /// `tracestate` headers are joined and passed on unchanged, or dropped if they are longer than the W3C
    /// specification requires implementations to support.
    public func trace(of request: HTTP.Request) -> TraceContext? {
        // Fast path: almost no request has a `traceparent` header.
        guard let parent = request.field("traceparent"), request.fields(named: "traceparent").count == 1
        else { return nil }
        let lines = request.fields(named: "tracestate").map { String(decoding: $0, as: UTF8.self) }
        let state = lines.joined(separator: ",")
        return TraceContext(traceparent: parent, state: TraceContext.isState(state) ? state : "")
    }

    /// Passes the request's trace on to the tasks and queue messages that `plan` adds.
    func tracing(_ plan: consuming WritePlan, _ request: RequestContext) -> WritePlan {
        plan.trace = trace(of: request.http)
        return plan
    }

    /// Adds the `traceparent` of the span that served the request.
    public func add(_ trace: TraceContext, to response: inout HTTP.Response) {
        response.addField("traceparent", trace.traceparent)
    }
}
