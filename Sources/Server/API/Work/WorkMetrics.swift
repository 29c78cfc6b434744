import Primitives
import Store

/// The metrics by task kind and by queue, in the Prometheus text format. They are not part of `/metrics`,
/// which is public and must not reveal names.
struct WorkMetrics {
    /// The maximum number of kinds, and of queues.
    private static let nameLimit = 1_000

    private(set) var text: [UInt8] = []
    private var family = ""

    /// Renders the kinds and queues that the keyspace's reader may read.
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
        begin("parley_work_metrics_truncated", "gauge", "1 if there are too many kinds or queues to list.")
        sample([:], max(kinds.count, readable.count) > Self.nameLimit ? 1 : 0)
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
