// Traces of the callers' (W3C Trace Context), from a request to its answer. They are kept beside the
// requests, by connection, so that a request without one costs a look into an empty table.
import API
import Clocks
import Consensus
import HTTP
import Platform
import Primitives
import Replication

/// A request under way whose caller traces it.
struct TracedRequest {
    /// A request that takes longer is slow, unless it was held back because the client wanted so.
    static let slow = Instant.Span.seconds(1)

    /// The trace, with this node's span.
    let trace: TraceContext
    /// The caller's span.
    let parent: UInt64
    let method: HTTP.Method
    let route: RoutePlace?
    let began: Instant
    /// Whether the answer is, or was, held back until something happens.
    var isHeld = false

    init(_ trace: TraceContext, span: UInt64, method: HTTP.Method, route: RoutePlace?, began: Instant) {
        self.trace = trace.child(span)
        parent = trace.span
        self.method = method
        self.route = route
        self.began = began
    }

    /// What the log shall say when it is answered: trouble if the node could not do what was asked, or only
    /// slowly.
    func news(
        status: Int, problem: ProblemCode? = nil, requestID: String?, at now: Instant
    ) -> RequestNews {
        let took = now - began
        let deed = RequestNews.Deed.answered(
            method: method.name.description, route: route?.entry.pattern ?? "none", status: status,
            problem: problem?.name, took: took)
        let failed = status >= 500 && status != 501
        return RequestNews(
            deed: deed, trace: trace, parent: parent, requestID: requestID,
            isTrouble: failed || (took >= Self.slow && !isHeld))
    }
}
