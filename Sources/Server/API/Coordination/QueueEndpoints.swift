// Queue routes, their responses and their errors.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let queues: [RouteEntry] = [
        list("listQueues", "/queues", .read(.queues), named: \.name, write: { write(listed: $0, to: &$1) }) {
            $0.queues(after: $1, limit: $2)
        }
        .mergingShards(),
        read("getQueue", "/queues/{queue}", .read(.queues)) { api, request throws(Problem) in
            let name = try api.resourceName("queue", request)
            return queueQuery(name) { queue, keyspace, json in
                write(settings: queue, to: &json)
                write(counts: queue, to: &json)
                guard let oldest = keyspace.oldestMessage(of: queue) else { return }
                json.field("oldest_age_ms", max(0, keyspace.lastTime.milliseconds - oldest.milliseconds))
                json.field("oldest_enqueued_at", oldest.rfc3339)
            }
        }
        .errors(.queueNotFound),
        read("peekQueue", "/queues/{queue}/peek", .read(.queues), [.limit]) { api, request throws(Problem) in
            let name = try api.resourceName("queue", request)
            let limit = try request.parameters.number(.limit, in: 1...UInt64(Store.Limits.receiveCount)) ?? 10
            return queueQuery(name) { queue, keyspace, json in
                json.list("items", keyspace.peek(queue, limit: Int(limit)))
                json.field("ready", queue.ready)
            }
        }
        .parameter(.limit, .init(.count(upTo: Store.Limits.receiveCount), default: "10"))
        .errors(.queueNotFound),
        write("putQueue", .put, "/queues/{queue}", PutQueue.self, from: .json) { reply in
            .json(reply.output.isNew ? 201 : 200) { write(settings: reply.output.queue, to: &$0) }
        }
        .readingBody()
        .errors(.badJSON, .invalid, .queueNotEmpty),
        write("enqueue", .post, "/queues/{queue}", Enqueue.self) { reply in
            .json(reply.output.isNew ? 201 : 200) { json in
                json.field("id", reply.output.id.description)
                if !reply.output.isNew { json.field("duplicate", true) }
                json.field("revision", reply.output.revision)
            }
        }
        .readingBody()
        .errors(.queueFull),
        write("receiveMessages", .post, "/queues/{queue}/receive", ReceiveMessages.self) {
            reply in
            rawMessageResponse(reply).map { .raw($0) } ?? .fields(reply.output)
        }
        .errors(.queueNotFound, .grantEnded),
        write("acknowledgeMessage", .post, "/queues/{queue}/ack", AcknowledgeMessage.self) { reply in
            .fields(reply.output) { $0.field("acknowledged", true) }
        }
        .releasing()
        .errors(.queueNotFound, .receiptExpired),
        write("returnMessage", .post, "/queues/{queue}/nack", RequeueMessage.self)
            .releasing()
            .errors(.queueNotFound, .receiptExpired),
        write("extendMessage", .post, "/queues/{queue}/extend", ExtendMessage.self)
            .renewing()
            .parameter(
                .visibility, .init(.duration(1...Store.Limits.queueMilliseconds), .requiredButUndeclared)
            )
            .errors(.queueNotFound, .receiptExpired),
        write("purgeQueue", .delete, "/queues/{queue}/messages", PurgeQueue.self)
            .errors(.queueNotFound),
        write("deleteQueue", .delete, "/queues/{queue}", DeleteQueue.self)
            .errors(.queueNotFound),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()
    .setting(
        .queue, at: "/queues/{queue}",
        statusFields: [
            "created_at", "ready", "in_flight", "delayed", "dead", "dropped", "expired", "oldest_age_ms",
            "oldest_enqueued_at",
        ])

    private static func write(listed queue: Queue, to json: inout JSONWriter) {
        json.field("name", queue.name)
        write(counts: queue, to: &json)
    }

    private static func write(settings queue: Queue, to json: inout JSONWriter) {
        json.field("name", queue.name)
        json.fields(queue.settings)
        json.field("created_at", queue.createdAt.rfc3339)
    }

    private static func write(counts queue: Queue, to json: inout JSONWriter) {
        json.field("ready", queue.ready)
        json.field("in_flight", queue.inFlight)
        json.field("delayed", queue.delayed)
        json.field("dead", queue.dead)
        json.field("dropped", queue.dropped)
        json.field("expired", queue.expired)
    }

    private static func queueQuery(
        _ name: String, _ members: @escaping @Sendable (Queue, Keyspace, inout JSONWriter) -> Void
    ) -> ReadQuery {
        .lookup { keyspace, _ in
            guard let queue = keyspace.queue(name) else { return .rejected(.queue(.notFound(name))) }
            return .json { members(queue, keyspace, &$0) }
        }
    }

    /// Returns a single message as the raw response body, unless the client accepts only JSON.
    private static func rawMessageResponse(_ reply: Reply<ReceiveMessages>) -> HTTP.Response? {
        guard reply.action.maximum == 1, !reply.wantsJSON, let message = reply.output.items.first else {
            return nil
        }
        var response = HTTP.Response(status: 200, contentType: "application/octet-stream", body: message.body)
        // Message bodies are untrusted, so a browser must neither sniff their type nor execute them.
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Content-Security-Policy", "sandbox" as StaticString)
        response.addField("Parley-Message-Id", message.id.description)
        if let receipt = message.receipt { response.addField("Parley-Receipt", receipt.description) }
        response.addField("Parley-Attempt", String(message.attempt))
        response.addField("Parley-Enqueued-At", message.enqueuedAt.rfc3339)
        if let traceparent = message.traceparent { response.addField("Parley-Traceparent", traceparent) }
        return response
    }
}

extension HTTPAPI {
    /// Converts a rejected queue operation to an HTTP error (`Problem`).
    static func problem(_ rejection: QueueRejection) -> Problem {
        switch rejection {
        case .notFound(let name):
            Problem(.queueNotFound, "there is no queue '\(name)'").with("queue", .text(name))
        case .receiptExpired(let receipt):
            Problem(.receiptExpired, "the receipt \(receipt) is no longer valid")
                .with("receipt", .text(receipt.description))
        case .full(let name, let length):
            Problem(.queueFull, "the queue '\(name)' has reached its limit of \(length) messages")
                .with("queue", .text(name)).with("max_length", .number(UInt64(length)))
        case .notEmpty(let name):
            Problem(
                .queueNotEmpty,
                "the ordering mode of the queue '\(name)' can only be changed while it is empty"
            )
            .with("queue", .text(name))
        }
    }
}
