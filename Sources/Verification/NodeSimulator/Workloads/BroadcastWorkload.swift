import JSON
import Primitives
import Simulator

/// Sends broadcasts and FIFO messages to the nodes' inboxes, and reads each inbox at its node.
///
/// Every node must deliver all atomic broadcasts, once and in one order. What travels over links may end with
/// a process, but no process may deliver it twice, invent it, or break its order.
final class BroadcastWorkload: Workload {
    private static let abstractions: [String] = ["best_effort", "reliable", "uniform", "causal"]

    private final class Reader {
        let node: Machine
        /// The last atomic broadcast that it has got, and the last whose acknowledgement has succeeded.
        var atomic: Int = 0
        var acknowledged: Int = 0
        /// The process that has delivered the rest.
        var process: SimulatedProcess?
        var delivered: Set<Int> = []
        /// The last number of each ordered kind from each node.
        var last: [String: Int] = [:]

        init(_ node: Machine) { self.node = node }
    }

    private var readers: [Reader] = []
    private var atomicCount: Int = 0
    private var linkCount: Int = 0
    private var isSending: Bool = true
    private var unordered: Set<Int> = []

    override func start() {
        readers = cluster.members.map(Reader.init)
        spawn { [self] client in
            while !isStopping {
                var request: Request = Request(
                    "POST /broadcast?abstraction=atomic&channel=atomic", "\(atomicCount + 1)")
                request.idempotencyKey = "atomic-\(request.body)"
                let response: Response = try await client.retry(request)
                try Invariant.broadcast.require(response.isSuccess, "\(request) gets \(response)")
                atomicCount += 1
                try await scheduler.sleep(upTo: .milliseconds(1_500))
            }
            isSending = false
        }
        loop(pausingUpTo: .milliseconds(400)) { [self] in try await sendOverLinks(with: $0) }
        for reader in readers { spawn { [self] in try await read(reader, with: $0) } }
    }

    private func sendOverLinks(with client: Client) async throws {
        linkCount += 1
        let kind: String = scheduler.pick(Self.abstractions + ["fifo"])
        let target: String =
            kind == "fifo"
            ? "/messages/\(scheduler.pick(cluster.members).name)?delivery=reliable&ordering=fifo"
            : "/broadcast?abstraction=\(kind)"
        let sender: Machine = scheduler.pick(cluster.members)
        let response: Response = try await client.send(
            Request("POST \(target)&channel=links", "\(kind) \(linkCount)"), to: sender)
        // A request without a response may still be sent later, so its order is undefined.
        if response.status != 202 { unordered.insert(linkCount) }
    }

    private func read(_ reader: Reader, with client: Client) async throws {
        var progressAt: Instant = scheduler.now
        while cluster.members.contains(where: { $0 === reader.node }) {
            guard isSending || reader.atomic < atomicCount else { return }
            if isSending { progressAt = scheduler.now }
            try Invariant.broadcast.require(
                scheduler.now < cluster.recoveryDeadline(since: progressAt),
                "\(reader.node.name) has delivered \(reader.atomic) of \(atomicCount) atomic broadcasts")
            try await readAtomic(reader, with: client)
            if reader.process !== reader.node.server {
                (reader.process, reader.delivered, reader.last) = (reader.node.server, [], [:])
            }
            let response: Response = try await client.send(
                Request("GET /inbox/\(reader.node.name)?channel=links&ack=auto&max=100"), to: reader.node)
            for item in response.json["items"]?.elements ?? [] { try receive(item, by: reader) }
            try await scheduler.sleep(upTo: .seconds(1))
        }
    }

    private func readAtomic(_ reader: Reader, with client: Client) async throws {
        let inbox: String = "/inbox/\(reader.node.name)"
        let page: Response = try await client.send(
            Request("GET \(inbox)?channel=atomic&max=20&wait=1s"), to: reader.node)
        let items: [JSONValue] = page.json["items"]?.elements ?? []
        for item in items where item["gap"] == nil {
            let number: Int = Int(item["body"]?.string ?? "") ?? 0
            // Until an acknowledgement has succeeded, its messages come again.
            if number <= reader.atomic, number > reader.acknowledged { continue }
            try Invariant.broadcast.require(
                number == reader.atomic + 1,
                "\(reader.node.name) delivers the atomic broadcast \(number) after \(reader.atomic)")
            reader.atomic = number
        }
        guard let last = items.last, let id = last["id"]?.string else { return }
        let response: Response = try await client.send(
            Request("POST \(inbox)/ack?upto=\(id)&channel=atomic"), to: reader.node)
        if response.isSuccess, let number = Int(last["body"]?.string ?? "") {
            reader.acknowledged = number
        }
    }

    private func receive(_ item: JSONValue, by reader: Reader) throws {
        guard item["gap"] == nil else { return scheduler.statistics.count("inboxGap") }
        let words: [Substring] = (item["body"]?.string ?? "").split(separator: " ")
        let (kind, number): (Substring, Int) = (words.first ?? "", words.last.flatMap { Int($0) } ?? 0)
        let (name, sender): (String, String) = (reader.node.name, item["from"]?.string ?? "")
        try Invariant.broadcast.require(
            1...linkCount ~= number, "\(name) delivers \(words), which was not sent")
        try Invariant.broadcast.require(reader.delivered.insert(number).inserted, "\(name) repeats \(words)")
        guard kind == "fifo" || kind == "causal", !unordered.contains(number) else { return }
        let last: Int = reader.last.updateValue(number, forKey: "\(kind) \(sender)") ?? 0
        try Invariant.broadcast.require(
            last < number, "\(name) delivers \(words) from \(sender) after \(last)")
    }
}
