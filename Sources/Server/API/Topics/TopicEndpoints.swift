// Topic routes, their responses and their errors.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let topics: [RouteEntry] = [
        list("listTopics", "/topics", .read(.topics), named: \.name, write: { write($0, to: &$1) }) {
            $0.topics(after: $1, limit: $2)
        }
        .mergingShards(),
        read("getTopic", "/topics/{topic}", .read(.topics)) { api, request throws(Problem) in
            let name: String = try api.resourceName("topic", request)
            return .lookup { keyspace, _ in
                guard let topic = keyspace.topic(name) else { return .rejected(.topic(.notFound(name))) }
                return .json { json in
                    write(topic, to: &json)
                    json.field("subscribers", keyspace.cursorCount(in: topic.sequence))
                }
            }
        }
        .errors(.topicNotFound),
        write("putTopic", .put, "/topics/{topic}", PutTopic.self, from: .json)
            .readingBody().errors(.badJSON, .invalid),
        write("publish", .post, "/topics/{topic}", Publish.self)
            .readingBody(),
        write("deleteTopic", .delete, "/topics/{topic}", DeleteTopic.self).errors(.topicNotFound),
        messages("readTopic", "/topics/{topic}/messages", .read(.topics)),
        stream("watchTopic", "/topics/{topic}/watch", .watch(.topics)),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()
    .setting(
        .topic, at: "/topics/{topic}",
        statusFields: ["created_at", "messages", "bytes", "dropped", "last_offset", "subscribers"])

    static let subscribers: [RouteEntry] = [
        read("listSubscribers", "/topics/{topic}/subscribers", .read(.topics), [.limit, .cursor]) {
            api, request throws(Problem) in
            let name: String = try api.resourceName("topic", request)
            let fingerprint: UInt64 = fnv1a("subscribers/\(name)".utf8)
            return try api.page(of: fingerprint, request, write: { write($0, to: &$2) }) {
                keyspace, after, limit throws(Problem) -> Page<ShownSubscriber> in
                guard let topic = keyspace.topic(name) else {
                    throw HTTPAPI.problem(TopicRejection.notFound(name))
                }
                let found: [ShownSubscriber] =
                    keyspace.cursors(in: topic.sequence, after: after, limit: limit + 1)
                    .map { ShownSubscriber($0, of: topic, in: keyspace) }
                return Page(found, limit: limit, named: \.cursor.name)
            }
        }
        .errors(.topicNotFound),
        read("getSubscriber", subscriberPath, .read(.topics)) { api, request throws(Problem) in
            let topic: String = try api.resourceName("topic", request)
            let name: String = try api.resourceName("subscriber", request, isSecond: true)
            return .lookup { keyspace, _ in
                switch keyspace.subscription(name, to: topic) {
                case .failure(let rejection): .rejected(.topic(rejection))
                case .success(let found):
                    .json { write(ShownSubscriber(found.cursor, of: found.topic, in: keyspace), to: &$0) }
                }
            }
        }
        .errors(.topicNotFound, .subscriberNotFound),
        write("subscribe", .put, subscriberPath, Subscribe.self).errors(.invalid, .messageNotFound),
        write("unsubscribe", .delete, subscriberPath, Unsubscribe.self)
            .errors(.topicNotFound, .subscriberNotFound),
        messages("readSubscription", subscriberPath + "/messages", .acquire(.topics), [.generation])
            .parameter(.generation, .init(.nonNegative))
            .errors(.subscriberNotFound),
        stream("watchSubscription", subscriberPath + "/watch", .acquire(.topics))
            .errors(.topicNotFound, .subscriberNotFound),
        write("acknowledgeOffset", .post, subscriberPath + "/ack", AcknowledgeOffset.self)
            .releasing()
            .errors(.topicNotFound, .subscriberNotFound, .messageNotFound, .cursorMoved),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()

    private static let subscriberPath: String = "/topics/{topic}/subscribers/{subscriber}"

    private static func messages(
        _ name: String, _ pattern: String, _ authorization: RouteAuthorization, _ extra: [Parameter] = []
    ) -> RouteEntry {
        read(name, pattern, authorization, [.after, .limit, .wait] + extra) { api, request throws(Problem) in
            try TopicReader(request, api).query(
                limit: try api.limit(request.parameters) ?? api.settings.limits.pageCount)
        }
        .parameter(.after, .init(.nonNegative))
        .errors(.topicNotFound, .compacted)
    }

    private static func stream(_ name: String, _ pattern: String, _ authorization: RouteAuthorization)
        -> RouteEntry
    {
        RouteEntry(name, .get, pattern, authorization, Parameter.freshness + [.after, .max, .wait]) {
            api, request throws(Problem) in try api.planTopicStream(request)
        }
        .countedAsWatch()
        .parameter(.after, .init(.nonNegative))
        .parameter(.wait, .streamDuration)
        .errors(.compacted, .tooManyWatchers)
    }

    private static func write(_ topic: Topic, to json: inout JSONWriter) {
        json.fields(topic)
        json.field("messages", topic.sequence.count)
        json.field("bytes", topic.sequence.bytes)
        json.field("dropped", topic.sequence.dropped)
        json.field("last_offset", topic.sequence.last)
    }

    private static func write(_ subscriber: ShownSubscriber, to json: inout JSONWriter) {
        json.fields(subscriber.cursor)
        json.field("lag", subscriber.lag.count)
        json.field("gap", subscriber.lag.hasGap)
        if let oldest = subscriber.lag.oldest { json.field("oldest_published_at", oldest.rfc3339) }
    }
}

private struct ShownSubscriber {
    let cursor: SequenceCursor
    let lag: CursorLag

    init(_ cursor: SequenceCursor, of topic: Topic, in keyspace: Keyspace) {
        (self.cursor, lag) = (cursor, keyspace.lag(after: cursor.offset, in: topic.sequence))
    }
}

extension HTTPAPI {
    static func problem(_ rejection: TopicRejection) -> Problem {
        switch rejection {
        case .notFound(let topic):
            Problem(.topicNotFound, "there is no topic '\(topic)'").with("topic", .text(topic))
        case .subscriberNotFound(let topic, let name):
            Problem(.subscriberNotFound, "the topic '\(topic)' has no subscriber '\(name)'")
                .with("topic", .text(topic)).with("subscriber", .text(name))
        case .futureOffset(let topic, let offset):
            Problem(.messageNotFound, "the topic '\(topic)' has not reached the offset \(offset)")
                .with("topic", .text(topic))
        case .requestNotFound(let topic, let offset):
            Problem(.messageNotFound, "the topic '\(topic)' retains no request with the offset \(offset)")
                .with("topic", .text(topic))
        case .cursorMoved(let topic, let name, let offset):
            Problem(
                .cursorMoved,
                "the cursor of '\(name)' is at \(offset), so this is not its next acknowledgement; "
                    + "nothing was changed"
            )
            .with("topic", .text(topic)).with("subscriber", .text(name)).with("offset", .number(offset))
        case .tooManySubscribers(let topic):
            Problem(
                .quotaExceeded, "the topic '\(topic)' already has \(Store.Limits.subscribers) subscribers"
            )
            .with("topic", .text(topic))
        }
    }
}
