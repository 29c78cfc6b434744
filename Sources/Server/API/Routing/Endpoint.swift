// Declarative route definitions. The parameters, the operation and the response are derived from the action
// or resource type.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    /// Converts a request for this route to a plan.
    typealias Planning = @Sendable (NativeAPI, Asked) throws(Problem) -> Plan

    /// The source of an action's fields, apart from those in the path.
    enum Source { case parameters, json }

    /// An action together with its output.
    struct Reply<A: Action> {
        let action: A
        let given: A.Given
        /// Whether the `Accept` header lists JSON explicitly.
        let wantsJSON: Bool
    }

    /// The response to render for an action's output.
    enum Telling {
        /// A JSON object with this status and these members.
        case json(Int, (inout JSONWriter) -> Void)
        case problem(Problem)
        case raw(HTTP.Response)

        static func json(_ members: @escaping (inout JSONWriter) -> Void) -> Telling { .json(200, members) }

        /// Renders the output's fields and any extra ones. The status is 201 if a resource was created, and
        /// 204 if the output is empty.
        static func fields(
            _ given: some ActionResult & Fielded, _ more: @escaping (inout JSONWriter) -> Void = { _ in }
        ) -> Telling {
            if given.isEmpty { return .raw(HTTP.Response(status: 204)) }
            return .json(given.isNew ? 201 : 200) { json in
                json.fields(given)
                more(&json)
            }
        }
    }

    /// Defines a route that applies an action and responds with the fields of its output.
    static func write<A: AuthorizedAction>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ action: A.Type,
        from source: Source = .parameters
    ) -> RouteEntry where A.Given: Fielded {
        write(name, method, pattern, action, from: source) { .fields($0.given) }
    }

    /// A route that performs an action and requires the permission that the action declares.
    static func write<A: AuthorizedAction>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ action: A.Type,
        from source: Source = .parameters,
        isFenced: Bool = true, mayHold: Bool = false, told: @escaping @Sendable (Reply<A>) -> Telling
    ) -> RouteEntry {
        write(
            name, method, pattern, .of(action), action, from: source, isFenced: isFenced, mayHold: mayHold,
            told: told)
    }

    /// Defines a route that applies an action and renders its output with a closure.
    static func write<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ demand: Demand, _: A.Type,
        from source: Source = .parameters,
        isFenced: Bool = true, mayHold: Bool = false, told: @escaping @Sendable (Reply<A>) -> Telling
    ) -> RouteEntry {
        var names = ParameterNames(pattern)
        var blank = A()
        if source == .parameters { blank.fields(&names) }
        if A.nothing != nil { names.add(.wait) }
        if mayHold {
            names.add(.hold)
            names.add(.onDisconnect)
        }
        let shared = isFenced ? Parameter.fenced : Parameter.routing
        var entry = RouteEntry(name, method, pattern, demand, names.parameters + shared) {
            api, asked throws(Problem) in
            var fields = try AskedFields(asked, pattern, source, api)
            var said = A()
            try said.fields(&fields)
            try fields.finish()
            return .write(try plan(said, method, asked, api, mayHold: mayHold, told: told))
        }
        if source == .parameters { entry.queryType = A.self }
        return entry
    }

    /// Defines a route that applies the action that `read` parses from the request.
    static func write<A: Action>(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ demand: Demand,
        told: @escaping @Sendable (Reply<A>) -> Telling,
        _ read: @escaping @Sendable (NativeAPI, Asked) throws(Problem) -> A
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, demand, Parameter.routing) { api, asked throws(Problem) in
            .write(try plan(try read(api, asked), method, asked, api, mayHold: false, told: told))
        }
    }

    static func plan<A: Action>(
        _ action: A, _ method: HTTP.Method, _ asked: Asked, _ api: NativeAPI, mayHold: Bool,
        told: @escaping @Sendable (Reply<A>) -> Telling
    ) throws(Problem) -> WritePlan {
        let wantsJSON = asked.request.fieldText("accept")?.lowercased().contains("json") ?? false
        let place = method == .put ? asked.request.path : nil
        var form = ActionForm { api, result, plan, context in
            guard let given = result as? A.Given else { return nil }
            let telling = told(Reply(action: action, given: given, wantsJSON: wantsJSON))
            return api.answer(plan, telling, madeAt: place, context)
        }
        if let row = action.waitsFor, let nothing = A.nothing,
            let wait = try api.patience(asked.parameters),
            wait > .zero
        {
            form.repeats = RepeatPlan(row: row, wait: wait, nothing: .done(nothing))
        }
        var plan = try api.write(.operation(.act(action)), .act(form), asked)
        // Ignore `return=minimal`: no other client gets the items that were handed out, so the body must
        // include them.
        if A.nothing != nil { plan.traits.flags.remove(.minimal) }
        return mayHold ? try api.heldIfAsked(plan, asked) : plan
    }

    /// Defines a read route. `makeQuery` parses the parameters and returns the query. A route that accepts
    /// `wait` is a long poll.
    static func read(
        _ name: String, _ pattern: String, _ demand: Demand, _ parameters: [Parameter] = [],
        _ look: @escaping @Sendable (NativeAPI, Asked) throws(Problem) -> Question
    ) -> RouteEntry {
        RouteEntry(name, .get, pattern, demand, Parameter.freshness + parameters) {
            api, asked throws(Problem) in
            let question = try look(api, asked)
            let freshness = try api.freshness(asked.parameters)
            return .read(
                ReadPlan(
                    target: .question(question), freshness: freshness, wait: try api.wait(asked.parameters),
                    traits: asked.traits))
        }
    }

    /// Defines a route that lists resources by name, a page at a time.
    static func list<Thing>(
        _ name: String, _ pattern: String, _ demand: Demand, named: @escaping @Sendable (Thing) -> String,
        write: @escaping @Sendable (Thing, inout JSONWriter) -> Void,
        _ things: @escaping @Sendable (borrowing Keyspace, String?, Int) -> [Thing]
    ) -> RouteEntry {
        let fingerprint = fnv1a(pattern.utf8.dropFirst())
        return read(name, pattern, demand, [.limit, .cursor]) { api, asked throws(Problem) in
            let limit = try api.limit(asked.parameters) ?? api.settings.limits.pageCount
            let after = try api.place(asked.parameters, in: fingerprint)
            let link = PageLink(asked.request)
            return .response { api, keyspace, traits, context in
                let found = things(keyspace, after, limit + 1)
                let last = found.count > limit ? named(found[limit - 1]) : nil
                return api.page(last, fingerprint, link, keyspace.revision, traits, context) { json in
                    for thing in found.prefix(limit) {
                        json.beginObject()
                        write(thing, &json)
                        json.endObject()
                    }
                }
            }
        }
    }
}

/// A read that carries its own rendering closure.
public struct Question: Sendable {
    /// The row whose change ends a wait; if nil, any key change may end it.
    var awaitedRow: RowKey?
    let answer: @Sendable (NativeAPI, borrowing Keyspace, RequestTraits, AnswerContext, Bool) -> ReadAnswer

    /// Creates a query that builds its own response and never waits.
    static func response(
        _ answer:
            @escaping @Sendable (NativeAPI, borrowing Keyspace, RequestTraits, AnswerContext) ->
            HTTP.Response
    ) -> Question {
        Question { api, keyspace, traits, context, _ in .answer(answer(api, keyspace, traits, context)) }
    }

    /// Creates a query from a keyspace lookup. The lookup may return `.wait` if its second argument is true.
    static func found(
        _ look: @escaping @Sendable (Keyspace, Bool) -> Finding
    ) -> Question {
        Question { api, keyspace, traits, context, mayWait in
            switch look(copy keyspace, mayWait) {
            case .wait: return .wait
            case .refused(let refusal):
                return .answer(api.problem(NativeAPI.problem(refusal), traits: traits, context: context))
            case .problem(let problem):
                return .answer(api.problem(problem, traits: traits, context: context))
            case .json(let members):
                return .answer(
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
enum Finding {
    case wait
    case refused(CoordinationRefusal)
    case problem(Problem)
    /// A JSON object with these members.
    case json((inout JSONWriter) -> Void)
}

/// Renders the outcome of an action.
struct ActionForm: Sendable {
    /// Returns nil if the result belongs to a different action.
    let answer: @Sendable (NativeAPI, any ActionResult, WritePlan, AnswerContext) -> HTTP.Response?
    /// If set, the action is retried while its result is empty.
    var repeats: RepeatPlan?
    /// The `wait` parameter of a membership change.
    var membershipWait: Instant.Span?

    init(
        answer: @escaping @Sendable (NativeAPI, any ActionResult, WritePlan, AnswerContext) -> HTTP.Response?
    ) { self.answer = answer }
}

extension NativeAPI {
    fileprivate func answer(
        _ plan: WritePlan, _ telling: RouteEntry.Telling, madeAt place: [UInt8]?, _ context: AnswerContext
    ) -> HTTP.Response {
        switch telling {
        case .problem(let problem): return self.problem(problem, traits: plan.traits, context: context)
        case .json(let status, let members):
            var response = answer(
                plan, status: status, revision: context.revision, context: context, members)
            if status == 201, let place { response.addField("Location", place) }
            return response
        case .raw(var response):
            response.addField("Cache-Control", "no-store" as StaticString)
            addContext(to: &response, revision: context.revision, traits: plan.traits, context: context)
            if let requestID = context.requestID {
                response.addField("Parley-Request-Id", requestID.description)
            }
            return response
        }
    }
}
