import JSON
import Primitives
import Simulator

/// Publishes to topics through all nodes, and checks that every reader gets the same messages in the same
/// order, each once, unless a gap marker covers them.
final class TopicWorkload: Workload {
    /// After this long without a line, a client suspects its node.
    private static let silence: Instant.TimeAmount = .seconds(4)
    private static let competitors: Int = 2

    /// What one reader has got.
    private final class Reader {
        var offset: Int64 = 0
        var bodies: [Int64: String] = [:]
        var gaps: [ClosedRange<Int64>] = []
    }

    private final class Topic {
        let namespace: String
        let name: String
        /// Whether it retains so little that readers miss messages.
        let isSmall: Bool
        var path: String { "\(namespace)/topics/\(name)" }
        var sent: Int = 0
        /// The acknowledged messages, by offset.
        var published: [Int64: String] = [:]
        var isPublishing: Bool = true
        let readers: [Reader] = [Reader(), Reader()]

        init(in namespace: String, isSmall: Bool) {
            (self.namespace, self.isSmall) = (namespace, isSmall)
            name = isSmall ? "small" : "events"
        }
    }

    private var topics: [Topic] = []

    override func start() {
        for namespace in cluster.loadedNamespaces {
            let topic: Topic = Topic(in: namespace, isSmall: scheduler.plan.coinFlip())
            topics.append(topic)
            spawn { [self] client in
                if topic.isSmall { try await client.require("PUT \(topic.path)", #"{"max_bytes":1024}"#) }
                for name in ["poll", "count"] {
                    try await client.require("PUT \(topic.path)/subscribers/\(name)")
                }
                spawn { [self] in try await poll(topic, with: $0) }
                spawn { [self] in try await follow(topic, with: $0) }
                for _ in 0..<Self.competitors { spawn { [self] in try await count(topic, with: $0) } }
                while !isStopping {
                    try await publish(to: topic, with: client)
                    try await scheduler.sleep(upTo: .milliseconds(scheduler.pick([50, 1_500])))
                }
                topic.isPublishing = false
            }
        }
    }

    private func publish(to topic: Topic, with client: Client) async throws {
        topic.sent += 1
        let body: String = "m\(topic.sent)"
        var request: Request = Request("POST \(topic.path)", body)
        request.idempotencyKey = "\(topic.name)-\(body)"
        let response: Response = try await client.retry(request)
        guard let offset = response.json["offset"]?.integer, offset > topic.published.keys.max() ?? 0 else {
            throw Invariant.topic.violation("\(request) gets \(response), which is no new offset")
        }
        topic.published[offset] = body
    }

    /// Returns whether the workload stops and a reader has got everything, which must not take long.
    private func isComplete(_ offset: Int64, of topic: Topic, idleSince: Instant) throws -> Bool {
        let isCurrent: Bool = offset >= topic.published.keys.max() ?? 0
        try Invariant.topic.require(
            isCurrent || scheduler.now < cluster.recoveryDeadline(since: idleSince),
            "a reader of \(topic.path) stays at \(offset)")
        return isCurrent && !topic.isPublishing
    }

    private func receive(_ item: JSONValue, of topic: Topic, by reader: Reader) throws {
        guard let offset = item["offset"]?.integer else { return }
        try Invariant.topic.require(offset > reader.offset, "\(topic.path) repeats or reorders \(offset)")
        if item["gap"] != nil {
            try Invariant.topic.require(topic.isSmall, "\(topic.path) has a gap at \(offset)")
            scheduler.statistics.count("topicGap")
            reader.gaps.append(reader.offset + 1...offset)
        }
        reader.bodies[offset] = item["body"]?.string
        reader.offset = offset
    }

    /// Reads from the durable cursor, so that a lost acknowledgement shows as a repetition.
    private func poll(_ topic: Topic, with client: Client) async throws {
        let (reader, path): (Reader, String) = (topic.readers[0], "\(topic.path)/subscribers/poll")
        var idleSince: Instant = scheduler.now
        while try !isComplete(reader.offset, of: topic, idleSince: idleSince) {
            let page: Response = try await client.require("GET \(path)/messages?wait=2s&limit=20")
            let items: [JSONValue] = page.json["items"]?.elements ?? []
            for item in items { try receive(item, of: topic, by: reader) }
            if !items.isEmpty { try await client.require("POST \(path)/ack?offset=\(reader.offset)") }
            idleSince = scheduler.now
            try await scheduler.sleep(upTo: .milliseconds(scheduler.pick([100, 3_000])))
        }
    }

    private func follow(_ topic: Topic, with client: Client) async throws {
        let reader: Reader = topic.readers[1]
        var idleSince: Instant = scheduler.now
        while try !isComplete(reader.offset, of: topic, idleSince: idleSince) {
            try await scheduler.sleep(upTo: .seconds(1))
            let request: Request = Request("GET \(topic.path)/watch?after=\(reader.offset)")
            let (head, stream) = try await client.open(request)
            defer { stream.close() }
            try Invariant.topic.require(head.isSuccess || head.isTransient, "\(request) gets \(head)")
            while head.isSuccess, let line = try await stream.nextLine(until: scheduler.now + Self.silence) {
                try receive(line, of: topic, by: reader)
                if line["offset"] != nil { idleSince = scheduler.now }
                if try isComplete(reader.offset, of: topic, idleSince: idleSince) { return }
            }
            client.failOver()
        }
    }

    /// Competes for the messages of one subscriber, and counts each in the transaction that acknowledges it.
    /// The counter has the topic's name, and therefore its shard.
    private func count(_ topic: Topic, with client: Client) async throws {
        while !topic.isSmall {
            let isLast: Bool = !topic.isPublishing
            let page: JSONValue = try await client.require(
                "GET \(topic.path)/subscribers/count/messages?wait=2s"
            ).json
            guard let count = page["items"]?.elements?.count, count > 0 else {
                if isLast { return } else { continue }
            }
            let range: String =
                #""after":\#(page["after"]?.integer ?? 0),"offset":\#(page["offset"]?.integer ?? 0)"#
            let advance: String = #"{"advance":{"topic":"\#(topic.name)","subscriber":"count",\#(range)}}"#
            let increment: String = #"{"incr":{"key":"\#(topic.name)","by":\#(count)}}"#
            let request: Request = Request(
                "POST \(topic.namespace)/txn", #"{"then":[\#(advance),\#(increment)]}"#)
            let response: Response = try await client.retry(request)
            try Invariant.response.require(
                response.isSuccess || response.code == "cursor_moved", "\(request) gets \(response)")
            try await scheduler.sleep(upTo: .seconds(2))
        }
    }

    override func verify() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for topic in topics {
            for reader in topic.readers {
                let expected: [Int64: String] = topic.published.filter { offset, _ in
                    !reader.gaps.contains { $0.contains(offset) }
                }
                try Invariant.topic.require(
                    reader.bodies == expected,
                    "a reader of \(topic.path) has \(reader.bodies.keys.sorted()), "
                        + "not \(expected.keys.sorted())"
                )
            }
            guard !topic.isSmall, !topic.published.isEmpty else { continue }
            let counter: Response = try await client.require("GET \(topic.namespace)/kv/\(topic.name)")
            try Invariant.exactlyOnce.require(
                Int(text(counter.body)) == topic.published.count,
                "\(topic.published.count) messages of \(topic.path) were counted as \(counter)")
        }
    }
}
