import Primitives
import Store

/// The metrics by task kind, queue, topic and inbox, in the Prometheus text format. They are not part of
/// `/metrics`, which is public and must not reveal names.
struct WorkMetrics {
    /// The maximum number of resources of each kind.
    private static let nameLimit = 1_000

    private(set) var text: [UInt8] = []
    private var family = ""

    /// Renders the resources that the keyspace's reader may read.
    init(_ keyspace: Keyspace) {
        let kinds = keyspace.taskKinds(limit: Self.nameLimit + 1)
        begin("parley_kind_tasks", "gauge", "Tasks, by kind and state.")
        for counts in kinds.prefix(Self.nameLimit) {
            for state in TaskState.stored {
                sample(["kind": counts.kind, "state": state.rawValue], counts[state])
            }
        }
        let readable = keyspace.readableQueues(limit: Self.nameLimit + 1)
        let queues = readable.prefix(Self.nameLimit)
        begin("parley_queue_depth", "gauge", "Messages, by queue and state.")
        for queue in queues {
            sample(["queue": queue.name, "state": "ready"], queue.ready)
            sample(["queue": queue.name, "state": "in_flight"], queue.inFlight)
            sample(["queue": queue.name, "state": "delayed"], queue.delayed)
        }
        begin("parley_queue_removed_total", "counter", "Messages removed without an acknowledgement.")
        for queue in queues {
            sample(["queue": queue.name, "reason": "dead"], queue.dead)
            sample(["queue": queue.name, "reason": "dropped"], queue.dropped)
            sample(["queue": queue.name, "reason": "expired"], queue.expired)
        }
        begin("parley_queue_oldest_message_timestamp_seconds", "gauge", "When the oldest message was sent.")
        for queue in queues {
            guard let oldest = keyspace.oldestMessage(of: queue) else { continue }
            sample(["queue": queue.name], oldest.milliseconds / 1_000)
        }
        let readers: Int = max(addTopics(of: keyspace), addInboxes(of: keyspace))
        begin("parley_work_metrics_truncated", "gauge", "1 if there are too many resources to list.")
        sample([:], max(kinds.count, readable.count, readers) > Self.nameLimit ? 1 : 0)
    }

    /// Returns the number of topics or of subscribers, whichever is greater.
    private mutating func addTopics(of keyspace: Keyspace) -> Int {
        let readable: [Topic] = keyspace.topics(limit: Self.nameLimit + 1)
        let topics: ArraySlice<Topic> = readable.prefix(Self.nameLimit)
        begin("parley_topic_messages", "gauge", "Retained messages, by topic.")
        for topic in topics { sample(["topic": topic.name], topic.sequence.count) }
        begin("parley_topic_bytes", "gauge", "The size that counts towards the topic's max_bytes.")
        for topic in topics { sample(["topic": topic.name], topic.sequence.bytes) }
        let all: [SubscriberLag] = keyspace.lags(in: Array(topics), limit: Self.nameLimit + 1)
        let lags: ArraySlice<SubscriberLag> = all.prefix(Self.nameLimit)
        begin("parley_subscriber_lag_messages", "gauge", "Retained messages that are not acknowledged.")
        for item in lags { sample(["topic": item.topic, "subscriber": item.name], item.lag.count) }
        begin(
            "parley_subscriber_oldest_message_timestamp_seconds", "gauge",
            "When the oldest of those was published.")
        for item in lags {
            guard let oldest = item.lag.oldest else { continue }
            sample(["topic": item.topic, "subscriber": item.name], oldest.milliseconds / 1_000)
        }
        begin("parley_subscriber_gap", "gauge", "1 if retention has removed messages that it has not read.")
        for item in lags { sample(["topic": item.topic, "subscriber": item.name], item.lag.hasGap ? 1 : 0) }
        return max(readable.count, all.count)
    }

    /// Returns the number of inboxes that have messages.
    private mutating func addInboxes(of keyspace: Keyspace) -> Int {
        let all: [(name: String, lag: CursorLag)] = keyspace.inboxLags(limit: Self.nameLimit + 1)
        begin("parley_inbox_messages", "gauge", "Logged messages that are not consumed.")
        for (name, lag) in all.prefix(Self.nameLimit) { sample(["participant": name], lag.count) }
        begin("parley_inbox_oldest_message_timestamp_seconds", "gauge", "When the oldest of those was sent.")
        for (name, lag) in all.prefix(Self.nameLimit) {
            if let oldest = lag.oldest { sample(["participant": name], oldest.milliseconds / 1_000) }
        }
        return all.count
    }

    private mutating func begin(_ name: String, _ type: String, _ help: String) {
        family = name
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n".utf8
    }

    private mutating func sample(_ labels: KeyValuePairs<String, String>, _ value: some BinaryInteger) {
        text += family.utf8
        for (index, label) in labels.enumerated() {
            text += "\(index == 0 ? "{" : ",")\(label.key)=\"".utf8
            // Names have no control characters, so only these two need escaping.
            for byte in label.value.utf8 {
                if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { text += "\\".utf8 }
                text.append(byte)
            }
            text += "\"".utf8
        }
        text += "\(labels.isEmpty ? "" : "}") \(value)\n".utf8
    }
}

extension HTTPAPI {
    /// Parses `GET /metrics/work`.
    func planWorkMetrics(_ request: RequestContext) throws(Problem) -> Plan {
        let query = ReadQuery.response { api, keyspace, traits, context in
            api.render(
                metrics: WorkMetrics(keyspace).text, openMetrics: false, traits: traits, context: context)
        }
        let freshness = try freshness(request.parameters)
        return .read(ReadPlan(target: .query(query), freshness: freshness, wait: nil, traits: request.traits))
    }
}
