import JSON
import Primitives
import Simulator

/// Publishes events at all nodes, while readers take their position from node to node.
///
/// Each accepted event must reach every reader once and in its origin's order, or a gap of that origin must.
final class EventWorkload: Workload {
    private final class Reader {
        var position: String = ""
        /// The origin of each accepted event that has not arrived, and that no later gap stands for.
        var expected: [Int: Keeper] = [:]
        var delivered: Set<Int> = []
        /// The last counter of each publishing process.
        var last: [Substring: UInt64] = [:]
    }

    private let readers: [Reader] = [Reader(), Reader()]
    private var count: Int = 0
    private var isSending: Bool = true

    override func start() {
        spawn { [self] client in
            for reader in readers {
                reader.position = try await client.require("GET /events").json["position"]?.string ?? ""
                spawn { [self] in try await read(reader, with: $0) }
            }
            while !isStopping {
                try await publish(with: client)
                try await scheduler.sleep(upTo: .milliseconds(800))
            }
            isSending = false
        }
    }

    private func publish(with client: Client) async throws {
        count += 1
        let (number, origin): (Int, Keeper) = (count, Keeper(scheduler.pick(cluster.members)))
        for reader in readers { reader.expected[number] = origin }
        let response: Response = try await client.send(
            Request("POST /events/checked?ttl=\(scheduler.pick(["2s", "1h"]))", "\(number)"), to: origin.node)
        let excuse: () -> Void = { [self] in for reader in readers { reader.expected[number] = nil } }
        guard response.isSuccess else { return excuse() }
        afterStoring(by: origin) { if !$0 { excuse() } }
    }

    private func read(_ reader: Reader, with client: Client) async throws {
        var progressAt: Instant = scheduler.now
        while isSending || !reader.expected.isEmpty {
            if isSending { progressAt = scheduler.now }
            try Invariant.event.require(
                scheduler.now < cluster.recoveryDeadline(since: progressAt),
                "a reader gets neither the events \(reader.expected.keys.sorted().prefix(9)) nor a gap")
            try await scheduler.sleep(upTo: .seconds(2))
            reader.expected = reader.expected.filter { $0.value.remembers(in: cluster) }
            let page: Response = try await client.send(
                Request("GET /events?topic=checked&after=\(reader.position)"),
                to: scheduler.pick(cluster.members))
            guard !page.isTransient else { continue }
            try Invariant.event.require(page.isSuccess, "the position \(reader.position) gets \(page)")
            for item in page.json["items"]?.elements ?? [] { try receive(item, by: reader) }
            reader.position = page.json["position"]?.string ?? ""
        }
    }

    private func receive(_ item: JSONValue, by reader: Reader) throws {
        guard item["gap"] == nil else {
            scheduler.statistics.count("eventGap")
            return reader.expected = reader.expected.filter { $0.value.node.name != item["origin"]?.string }
        }
        let number: Int = Int(item["body"]?.string ?? "") ?? 0
        try Invariant.event.require(1...count ~= number, "a reader gets \(number), which was not published")
        try Invariant.event.require(reader.delivered.insert(number).inserted, "a reader gets \(number) twice")
        reader.expected[number] = nil
        let id: [Substring] = (item["id"]?.string ?? "").split(separator: "-")
        let counter: UInt64 = id.last.flatMap { UInt64($0) } ?? 0
        let last: UInt64 =
            reader.last.updateValue(counter, forKey: id.dropLast().joined(separator: "-")[...]) ?? 0
        try Invariant.event.require(last < counter, "a reader gets the event \(id) after the counter \(last)")
    }
}
