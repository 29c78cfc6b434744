import API
import HTTP
import Primitives
import Store
import WatchProtocol

/// A client protocol: translates each request into a `Plan` (a description of the work to do), and results
/// into responses. It does no I/O.
///
/// Routing, authentication, reads, writes and errors go through this interface, so that other HTTP/1.1
/// protocols can share them. Resources that only Parley has are rendered by `HTTPAPI` directly.
protocol ClientAPI {
    /// Routes a request and returns the work that it asks for. With `defersBody`, the result may be
    /// `.deferred`: the body is then parsed after the client is authenticated.
    func planAndRoute(for request: Request, defersBody: Bool) -> (plan: Plan, route: RouteIndex?)
    func traits(of request: Request) -> RequestTraits
    func timeout(of request: Request, on route: RouteIndex) -> Instant.TimeAmount

    func credentials(of request: Request, on route: RouteIndex) -> Credentials
    func credentials(inHeadOf request: Request) -> Credentials
    /// The permissions that the request requires; nil if it is public.
    func requiredPermissions(
        of request: Request, _ plan: Plan, on route: RouteIndex, kindOf: (TaskID) -> String?
    )
        -> [RequiredPermission]?

    func render(write plan: WritePlan, outcome: Outcome, context: ResponseContext) -> Response
    func render(read plan: ReadPlan, keyspace: Keyspace, context: ResponseContext, isFinal: Bool)
        -> ReadResult
    /// Adds the standard response headers to a response that was built while the request was being routed.
    func complete(_ response: inout Response, context: ResponseContext)
    func redirect(target: [UInt8], traits: RequestTraits, context: ResponseContext) -> Response
    func problem(_ problem: Problem, traits: RequestTraits, context: ResponseContext) -> Response
    func problem(_ code: ProblemCode, detail: String?, traits: RequestTraits, context: ResponseContext)
        -> Response

    /// The last message of a stream that ends with an error.
    func lastLine(_ problem: Problem, _ format: WatchFormat, context: ResponseContext) -> [UInt8]
    func compactedLine(
        _ compact: Revision, _ current: Revision, _ format: WatchFormat, context: ResponseContext
    ) -> [UInt8]
    func slowConsumerLine(_ format: WatchFormat, context: ResponseContext) -> [UInt8]
}

extension ClientAPI {
    func plan(for request: Request) -> Plan { planAndRoute(for: request, defersBody: false).plan }

    func problem(_ error: Problem, context: ResponseContext) -> Response {
        problem(error, traits: RequestTraits(), context: context)
    }

    func problem(_ code: ProblemCode, detail: String? = nil, context: ResponseContext) -> Response {
        problem(code, detail: detail, traits: RequestTraits(), context: context)
    }
}

extension HTTPAPI: ClientAPI {}
