// Lines of the route table that say everything about their requests: the parameters, what is done and how
// that is told follow from the action or the thing that they name.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    /// How a request to such a line is understood.
    typealias Planning = @Sendable (NativeAPI, Asked) throws(Problem) -> Plan

    /// Where an action's fields stand, besides those in the path.
    enum Source { case parameters, json }

    /// What came of a request for an action, and what was asked.
    struct Reply<A: Action> {
        let action: A
        let given: A.Given
        /// Whether the request accepts JSON by name.
        let wantsJSON: Bool
    }

    /// How an outcome is worded.
    enum Telling {
        /// With this status and these members.
        case json(Int, (inout JSONWriter) -> Void)
        case problem(Problem)
        case raw(HTTP.Response)

        static func json(_ members: @escaping (inout JSONWriter) -> Void) -> Telling { .json(200, members) }

        /// The fields of what came of an action, and perhaps more: 201 if it was made, 204 if there is
        /// nothing.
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

    /// A request that carries out an action, and answers with the fields of what came of it.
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

    /// A request that carries out an action.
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

    /// A request that carries out an action, which `read` makes of it.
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
        // What was handed out is not left out: nobody else gets it.
        if A.nothing != nil { plan.traits.flags.remove(.minimal) }
        return mayHold ? try api.heldIfAsked(plan, asked) : plan
    }

    /// A request that looks at the state: `look` reads its parameters and says how the answer is made. It may
    /// be held back until something changes if it takes `wait`.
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

    /// A page of things in the order of their names.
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

/// A question that says itself how its answer is made.
public struct Question: Sendable {
    /// The row whose change ends a wait; nil: any change of a key may.
    var awaitedRow: RowKey?
    let answer: @Sendable (NativeAPI, borrowing Keyspace, RequestTraits, AnswerContext, Bool) -> ReadAnswer

    /// With a response of its own, at once.
    static func response(
        _ answer:
            @escaping @Sendable (NativeAPI, borrowing Keyspace, RequestTraits, AnswerContext) ->
            HTTP.Response
    ) -> Question {
        Question { api, keyspace, traits, context, _ in .answer(answer(api, keyspace, traits, context)) }
    }

    /// With what is found; it may be nothing yet if the last argument says that the request may wait.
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

/// What a look at the state gave.
enum Finding {
    case wait
    case refused(CoordinationRefusal)
    case problem(Problem)
    /// These members.
    case json((inout JSONWriter) -> Void)
}

/// How the outcome of an action is told.
struct ActionForm: Sendable {
    /// Nil if it is that of another action.
    let answer: @Sendable (NativeAPI, any ActionResult, WritePlan, AnswerContext) -> HTTP.Response?
    /// Whether the action is to be tried again while it gives nothing.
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
