// Requests that wait for a subscriber's reply.

import HTTP
import JSON
package import Primitives
package import Store

extension RouteEntry {
    static let replies: [RouteEntry] = [
        RouteEntry(
            "publishRequest", .post, "/topics/{topic}/request", .of(PublishRequest.self),
            [.wait] + Parameter.fenced
        ) { api, request throws(Problem) in .write(try planRequest(api, request)) }
        .readingBody()
        .parameter(
            .wait, .init(.duration(0...Int64(HTTPAPI.Limits().maximumWait.milliseconds)), .required)),
        write("publishReply", .post, "/topics/{topic}/reply", PublishReply.self) { reply in
            .fields(reply.output) { if !reply.output.isNew { $0.field("duplicate", true) } }
        }
        .readingBody()
        .errors(.topicNotFound, .messageNotFound),
        RouteEntry(
            "getReply", .get, "/topics/{topic}/reply", .read(.topics), Parameter.freshness + [.offset, .wait]
        ) { api, request throws(Problem) in try planReply(api, request) }
        .parameter(.offset, .init(.positive, .required))
        .errors(.topicNotFound, .messageNotFound),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()

    private static func planRequest(_ api: HTTPAPI, _ request: RequestContext) throws(Problem) -> WritePlan {
        var fields: RequestFieldDecoder = try RequestFieldDecoder(
            request, "/topics/{topic}/request", .parameters, api)
        var action: PublishRequest = PublishRequest()
        try action.fields(&fields)
        guard let wait = try api.wait(request.parameters) else {
            throw request.parameters.missing(.wait, "how long to wait for the reply")
        }
        var plan: WritePlan = try plan(action, .post, request, api, allowsHold: false) { reply in
            .json(reply.output.reply == nil ? 202 : 200) { $0.fields(reply.output) }
        }
        if case .act(var renderer) = plan.responseKind {
            renderer.replyWait = wait
            plan.responseKind = .act(renderer)
        }
        plan.traits.flags.remove(.minimal)
        return api.tracing(plan, request)
    }

    private static func planReply(_ api: HTTPAPI, _ request: RequestContext) throws(Problem) -> Plan {
        let name: String = try api.resourceName("topic", request)
        guard let offset = try request.parameters.number(.offset, in: 1...UInt64(Int64.max)) else {
            throw request.parameters.missing(.offset, "the offset of the request")
        }
        let query: ReadQuery = ReadQuery(awaitedRow: .reply(to: offset)) {
            api, keyspace, traits, context, canWait in
            guard let sequence = keyspace.topic(name)?.sequence,
                keyspace.message(at: offset, in: sequence)?.isRequest == true
            else {
                let rejection: TopicRejection =
                    keyspace.topic(name) == nil ? .notFound(name) : .requestNotFound(topic: name, offset)
                return .response(api.problem(HTTPAPI.problem(rejection), traits: traits, context: context))
            }
            let asked: PublishedRequest = PublishedRequest(offset: offset, in: sequence)
            let answered: PublishedRequest? = asked.answered(in: keyspace)
            if answered == nil, canWait { return .wait }
            return .response(
                api.json(
                    status: answered == nil ? 202 : 200, revision: keyspace.revision, traits: traits,
                    context: context
                ) { $0.object(answered ?? asked) })
        }
        return .read(
            ReadPlan(
                target: .query(query), freshness: try api.freshness(request.parameters),
                wait: try api.wait(request.parameters), traits: request.traits))
    }
}

extension WritePlan {
    /// How long the response waits for the reply to the request that this write publishes.
    package var replyWait: Instant.TimeAmount? {
        if case .act(let renderer) = responseKind { renderer.replyWait } else { nil }
    }
}

extension Outcome {
    /// The request that this write, or the one that it repeats, has published.
    package var publishedRequest: PublishedRequest? {
        if case .replayed(let first, _) = self { first.publishedRequest } else { output() }
    }

    package func replacingResult(with request: PublishedRequest) -> Outcome {
        guard case .replayed(_, let original) = self else { return .done(request) }
        return .replayed(.done(request), original: original)
    }
}
