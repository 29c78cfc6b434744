// Declarative route definitions. The parameters, the operation and the response are derived from the action
// or resource type.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    /// Parses a request for this route into a ``Plan``, the work that the node must do.
    typealias Planner = @Sendable (HTTPAPI, RequestContext) throws(Problem) -> Plan

    /// Where the request supplies an action's fields, other than those in the path: in query parameters or in
    /// a JSON body.
    enum Source { case parameters, json }

    /// An action together with its output.
    struct Reply<A: Action> {
        let action: A
        let output: A.Output
        /// Whether the `Accept` header lists JSON explicitly.
        let wantsJSON: Bool
    }

    /// The response to render for an action's output.
    enum ResponseBody {
        /// A JSON object with this status and these members.
        case json(Int, (inout JSONWriter) -> Void)
        case problem(Problem)
        case raw(HTTP.Response)
        /// A body with a `Parley-Warning` header, if there is a warning.
        indirect case warning(String?, ResponseBody)

        static func json(_ members: @escaping (inout JSONWriter) -> Void) -> ResponseBody {
            .json(200, members)
        }

        /// Renders an action's output as a JSON object, with any extra fields. The status is 201 if a
        /// resource was created, and 204 if the output is empty.
        static func fields(
            _ output: some ActionResult & FieldCodable,
            _ extraFields: @escaping (inout JSONWriter) -> Void = { _ in }
        ) -> ResponseBody {
            if output.isEmpty { return .raw(HTTP.Response(status: 204)) }
            return .json(output.isNew ? 201 : 200) { json in
                json.fields(output)
                extraFields(&json)
            }
        }
    }

    /// Defines a route that applies an action and responds with the fields of its output.
    static func write<A: AuthorizedAction>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ action: A.Type,
        from source: Source = .parameters
    ) -> RouteEntry where A.Output: FieldCodable {
        write(name, method, pattern, action, from: source) { .fields($0.output) }
    }

    /// A route that performs an action and requires the permission that the action declares.
    static func write<A: AuthorizedAction>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ action: A.Type,
        from source: Source = .parameters,
        isFenced: Bool = true, allowsHold: Bool = false,
        render: @escaping @Sendable (Reply<A>) -> ResponseBody
    ) -> RouteEntry {
        write(
            name, method, pattern, .of(action), action, from: source, isFenced: isFenced,
            allowsHold: allowsHold,
            render: render)
    }

    /// Defines a route that applies an action and renders its output with a closure.
    static func write<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _: A.Type,
        from source: Source = .parameters,
        isFenced: Bool = true, allowsHold: Bool = false,
        render: @escaping @Sendable (Reply<A>) -> ResponseBody
    ) -> RouteEntry {
        var names = ParameterNames(pattern)
        var template = A()
        if source == .parameters { template.fields(&names) }
        if A.emptyOutput != nil { names.add(.wait) }
        if allowsHold {
            names.add(.hold)
            names.add(.onDisconnect)
        }
        let shared = isFenced ? Parameter.fenced : Parameter.routing
        let entry = RouteEntry(name, method, pattern, authorization, names.parameters + shared) {
            api, request throws(Problem) in
            var fields = try RequestFieldDecoder(request, pattern, source, api)
            var action = A()
            try action.fields(&fields)
            try fields.finish()
            return .write(try plan(action, method, request, api, allowsHold: allowsHold, render: render))
        }
        return source == .parameters ? entry.documented { $0.queryType = A.self } : entry
    }

    /// Defines a route that applies the action that `read` parses from the request.
    static func write<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        render: @escaping @Sendable (Reply<A>) -> ResponseBody,
        _ read: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> A
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, Parameter.routing) { api, request throws(Problem) in
            .write(try plan(try read(api, request), method, request, api, allowsHold: false, render: render))
        }
    }

    /// Defines a route whose closure builds the whole write.
    static func write(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter],
        _ makePlan: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> WritePlan
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, parameters) { api, request throws(Problem) in
            .write(try makePlan(api, request))
        }
    }

    static func plan<A: Action>(
        _ action: A, _ method: HTTP.Method, _ request: RequestContext, _ api: HTTPAPI, allowsHold: Bool,
        render: @escaping @Sendable (Reply<A>) -> ResponseBody
    ) throws(Problem) -> WritePlan {
        let wantsJSON = request.http.fieldText("accept")?.lowercased().contains("json") ?? false
        let location = method == .put ? request.http.path : nil
        var form = ActionRenderer { api, result, plan, context in
            guard let output = result as? A.Output else { return nil }
            let body = render(Reply(action: action, output: output, wantsJSON: wantsJSON))
            return api.actionResponse(plan, body, createdAt: location, context)
        }
        if let row = action.waitsFor, let nothing = A.emptyOutput,
            let wait = try api.waitOrPreferredWait(request.parameters),
            wait > .zero
        {
            form.retry = RetryPlan(row: row, wait: wait, emptyOutcome: .done(nothing))
        }
        var plan = try api.write(.operation(.act(action)), .act(form), request)
        if A.self == Enqueue.self || A.self == Publish.self { plan = api.tracing(plan, request) }
        // Ignore `Prefer: return=minimal` for actions that receive items, such as queue messages. No other
        // client gets those items, so an empty response would lose them.
        if A.emptyOutput != nil { plan.traits.flags.remove(.minimal) }
        return allowsHold ? try api.applyingHoldParameter(plan, request) : plan
    }

    /// Defines a read route. `makeQuery` parses the parameters and returns the query. A route that accepts
    /// `wait` is a long poll.
    static func read(
        _ name: String, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = [],
        _ makeQuery: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> ReadQuery
    ) -> RouteEntry {
        RouteEntry(name, .get, pattern, authorization, Parameter.freshness + parameters) {
            api, request throws(Problem) in
            let query = try makeQuery(api, request).tagged(as: request.setting)
            let freshness = try api.freshness(request.parameters)
            return .read(
                ReadPlan(
                    target: .query(query), freshness: freshness, wait: try api.wait(request.parameters),
                    traits: request.traits))
        }
    }

    /// Defines a route that lists resources by name, a page at a time.
    static func list<Resource>(
        _ name: String, _ pattern: String, _ authorization: RouteAuthorization,
        named: @escaping @Sendable (Resource) -> String,
        write: @escaping @Sendable (Resource, inout JSONWriter) -> Void,
        _ fetch: @escaping @Sendable (Keyspace, String?, Int) -> [Resource]
    ) -> RouteEntry {
        let fingerprint = fnv1a(pattern.utf8.dropFirst())
        return read(name, pattern, authorization, [.limit, .cursor]) { api, request throws(Problem) in
            try api.page(of: fingerprint, request, write: { item, _, json in write(item, &json) }) {
                keyspace, after, limit in
                Page(fetch(keyspace, after, limit + 1), limit: limit, named: named)
            }
        }
    }

    /// Defines a route that the node answers from its own state. By default it needs no quorum.
    static func local(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = [],
        _ makeView: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> LocalPlan.View
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, parameters) { api, request throws(Problem) in
            try api.planLocal(try makeView(api, request), request)
        }
    }

    static func local(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = [], view: LocalPlan.View
    ) -> RouteEntry {
        local(name, method, pattern, authorization, parameters) { _, _ in view }
    }

    /// Defines a GET route whose response depends on no state.
    static func document(
        _ name: String, _ pattern: String, _ authorization: RouteAuthorization,
        _ respond: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> HTTP.Response
    ) -> RouteEntry {
        RouteEntry(name, .get, pattern, authorization) { api, request throws(Problem) in
            .response(try respond(api, request))
        }
    }
}

/// A read request that includes the closure that renders its response.
public struct ReadQuery: Sendable {
    /// The store row whose change ends the long poll; if nil, a change to any key may end it.
    var awaitedRow: RowKey?
    /// Whether the response includes a timer's remaining time.
    var showsTimers: Bool = false
    /// For a list, what its cursors are bound to.
    var fingerprint: UInt64 = 0
    var render: @Sendable (HTTPAPI, Keyspace, RequestTraits, ResponseContext, Bool) -> ReadResult

    func showingTimers() -> ReadQuery {
        var query: ReadQuery = self
        query.showsTimers = true
        return query
    }

    /// Creates a query that builds its own response and never waits.
    static func response(
        _ render:
            @escaping @Sendable (HTTPAPI, Keyspace, RequestTraits, ResponseContext) ->
            HTTP.Response
    ) -> ReadQuery {
        ReadQuery { api, keyspace, traits, context, _ in .response(render(api, keyspace, traits, context)) }
    }

    /// Creates a query from a closure that reads the keyspace. The closure's second argument says whether it
    /// may return `.wait` to continue a long poll.
    static func lookup(
        _ body: @escaping @Sendable (Keyspace, Bool) -> LookupResult
    ) -> ReadQuery {
        ReadQuery { api, keyspace, traits, context, canWait in
            switch body(keyspace, canWait) {
            case .wait: return .wait
            case .rejected(let rejection):
                return .response(api.problem(HTTPAPI.problem(rejection), traits: traits, context: context))
            case .problem(let problem):
                return .response(api.problem(problem, traits: traits, context: context))
            case .json(let members):
                return .response(
                    api.json(revision: keyspace.revision, traits: traits, context: context) { json in
                        json.beginObject()
                        members(&json)
                        json.endObject()
                    })
            }
        }
    }
}

/// The result of a keyspace lookup.
enum LookupResult {
    case wait
    case rejected(CoordinationRejection)
    case problem(Problem)
    /// A JSON object with these members.
    case json((inout JSONWriter) -> Void)
}

/// Renders the outcome of an action.
struct ActionRenderer: Sendable {
    /// Renders an action's result as a response. Returns nil if the result has the type of a different
    /// action.
    let render: @Sendable (HTTPAPI, any ActionResult, WritePlan, ResponseContext) -> HTTP.Response?
    /// If set, the action is retried while its result is empty.
    var retry: RetryPlan?
    /// For a membership change, how long the response may wait for the new Raft configuration to be
    /// committed.
    var membershipWait: Instant.TimeAmount?
    /// For a request to a topic, how long the response waits for the reply.
    var replyWait: Instant.TimeAmount?

    init(
        render: @escaping @Sendable (HTTPAPI, any ActionResult, WritePlan, ResponseContext) -> HTTP.Response?
    ) { self.render = render }
}

extension HTTPAPI {
    func planLocal(_ view: LocalPlan.View, _ request: RequestContext) throws(Problem) -> Plan {
        let freshness: ReadConsistency = try freshness(
            request.parameters, defaultLevel: .stale(maxLag: nil, orLinearizable: false))
        return .local(
            LocalPlan(view: view, freshness: freshness, traits: request.traits, target: request.target))
    }

    fileprivate func actionResponse(
        _ plan: WritePlan, _ body: RouteEntry.ResponseBody, createdAt location: [UInt8]?,
        _ context: ResponseContext
    ) -> HTTP.Response {
        switch body {
        case .problem(let problem): return self.problem(problem, traits: plan.traits, context: context)
        case .json(let status, let members):
            var response = writeResponse(plan, status: status, revision: context.revision, context: context) {
                members(&$0)
                $0.field(context.validity)
            }
            if status == 201, let location { response.addField("Location", location) }
            return response
        case .warning(let text, let body):
            var response: HTTP.Response = actionResponse(plan, body, createdAt: location, context)
            if let text { response.setField("Parley-Warning", text) }
            return response
        case .raw(var response):
            if let validity = context.validity {
                response.addField("Parley-Valid-Ms", String(validity.milliseconds()))
            }
            response.addField("Cache-Control", "no-store" as StaticString)
            addStandardHeaders(
                to: &response, revision: context.revision, traits: plan.traits, context: context)
            if let requestID = context.requestID {
                response.addField("Parley-Request-Id", requestID.description)
            }
            return response
        }
    }
}
