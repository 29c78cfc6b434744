// Routes that look up or cancel an earlier request.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let requests: [RouteEntry] = [
        RouteEntry("getRequest", .get, "/requests/{id}", .authenticated, Parameter.freshness) {
            api, request throws(Problem) in
            let target: ReadPlan.Target = .request(try reference(request), displayID: request.capture)
            return .read(
                ReadPlan(
                    target: target, freshness: try api.freshness(request.parameters), wait: nil,
                    traits: request.traits))
        }
        .errors(.requestNotFound),
        write("cancelRequest", .post, "/requests/{id}/cancel", .authenticated, Parameter.routing) {
            api, request throws(Problem) in
            try api.write(
                .operation(.coordinate(.cancel(try reference(request)))), .request(request.capture), request)
        }
        .releasing(),
    ]
    .scope(.namespace)

    private static func reference(_ request: RequestContext) throws(Problem) -> RequestReference {
        let name = try request.name("request id")
        if name.hasPrefix("key:") {
            let key = name.dropFirst(4)
            guard IdempotencyKey.isValid(Array(key.utf8)) else {
                throw Problem(
                    .badRequest,
                    "an idempotency key must be 1 to \(IdempotencyKey.maxBytes) visible ASCII characters")
            }
            return .key(String(key), principal: "")
        }
        guard let id = RequestID(name) else {
            throw Problem(
                .badRequest,
                "'\(readable(name.utf8))' is neither a request id (26 characters, from "
                    + "Parley-Request-Id) nor key: followed by an idempotency key")
        }
        return .id(id)
    }
}

extension HTTPAPI {
    /// Renders the response to a request lookup.
    func render(
        _ request: RequestReference, displayID: [UInt8], keyspace: Keyspace, traits: RequestTraits,
        context: ResponseContext
    ) -> HTTP.Response {
        if let denial = keyspace.readerDenial(ofRequest: request) {
            return problem(Self.problem(denial), traits: traits, context: context)
        }
        let state = keyspace.state(of: request)
        if case .key = request, state == .unknown {
            let problem = Problem(
                .requestNotFound, "no request with that idempotency key was applied recently")
            return self.problem(problem, traits: traits, context: context)
        }
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            write(state, displayID: displayID, to: &json)
            json.endObject()
        }
    }

    /// Renders the response to a cancellation.
    func render(
        _ state: RequestState, displayID: [UInt8], plan: WritePlan, context: ResponseContext
    ) -> HTTP.Response {
        writeResponse(plan, revision: context.revision, context: context) { json in
            write(state, displayID: displayID, to: &json)
        }
    }

    private func write(_ state: RequestState, displayID: [UInt8], to json: inout JSONWriter) {
        json.field("id", String(decoding: displayID, as: UTF8.self))
        switch state {
        case .known(let record):
            json.field("outcome", record.status.isApplied ? "applied" : "rejected")
            if let status = record.status.status { json.field("status", status) }
            json.field("request_id", record.id.description)
            json.field("revision", record.revision.rawValue)
            json.field("index", record.index.rawValue)
            json.field("term", record.term.rawValue)
        case .never: json.field("outcome", "never")
        case .expired:
            json.field("outcome", "expired")
            json.field("detail", "the request is too old for its outcome to be retained")
        case .unknown:
            json.field("outcome", "pending")
            json.field(
                "detail",
                """
                the request has not been applied so far; POST /requests/{id}/cancel ensures that it never \
                will be
                """
            )
        }
    }
}

extension OutcomeStatus {
    fileprivate var isApplied: Bool {
        switch self {
        case .applied, .created, .waiting: true
        case .conditionFailed, .notFound, .invalid, .compacted, .future, .conflict, .full, .cancelled,
            .malformed, .keyReused, .queueFull:
            false
        }
    }

    /// The HTTP status that the original request's response had.
    fileprivate var status: Int? {
        switch self {
        case .applied: 200
        case .created: 201
        case .waiting: nil
        case .conditionFailed: 412
        case .notFound: 404
        case .invalid, .keyReused: 422
        case .compacted: 410
        case .future: 400
        case .conflict, .cancelled: 409
        case .full: 507
        case .queueFull: 429
        case .malformed: 500
        }
    }
}
