import JSON
import Primitives
import Simulator

/// Sends broadcasts and FIFO messages to the nodes' inboxes, and reads each inbox at its node.
///
/// Every node must deliver all atomic broadcasts, once and in one order. No process may deliver anything from
/// a link twice, invent it, or break its order. What a node has accepted (validity) or delivered (agreement)
/// must reach all others, or a gap must.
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
        /// What the process must not show again, because its acknowledgement has succeeded.
        var consumed: Set<Int> = []
        /// The messages that have not arrived, and that no later gap stands for.
        var expected: [Int: Keeper] = [:]
        var gaps: Set<String> = []
        /// When all nodes know of this one.
        let knownAt: Instant

        init(_ node: Machine, knownAt: Instant) { (self.node, self.knownAt) = (node, knownAt) }
    }

    private var readers: [Reader] = []
    private var atomicCount: Int = 0
    private var linkCount: Int = 0
    private var isSending: Bool = true
    private var unordered: Set<Int> = []
    /// The nodes that must pass each message on.
    private var keepers: [Int: [Keeper]] = [:]

    override func start() {
        addReaders(knownAt: .zero)
        spawn { [self] client in
            while !isStopping {
                var request: Request = Request(
                    "POST /broadcast?abstraction=atomic&channel=atomic", "\(atomicCount + 1)")
                request.idempotencyKey = "atomic-\(request.body)"
                let response: Response = try await client.retry(request)
                try Invariant.broadcast.require(response.isSuccess, "\(request) gets \(response)")
                atomicCount += 1
                addReaders(knownAt: scheduler.now + Cluster.propagationDelay)
                try await scheduler.sleep(upTo: .milliseconds(1_500))
            }
            isSending = false
        }
        loop(pausingUpTo: .milliseconds(400)) { [self] in try await sendOverLinks(with: $0) }
    }

    private func addReaders(knownAt time: Instant) {
        for node in cluster.members where !readers.contains(where: { $0.node === node }) {
            let reader: Reader = Reader(node, knownAt: time)
            readers.append(reader)
            spawn { [self] in try await read(reader, with: $0) }
        }
    }

    private func sendOverLinks(with client: Client) async throws {
        linkCount += 1
        let kind: String = scheduler.pick(Self.abstractions + ["fifo"])
        let (number, recipient): (Int, Machine) = (linkCount, scheduler.pick(cluster.members))
        let target: String =
            kind == "fifo"
            ? "/messages/\(recipient.name)?delivery=reliable&ordering=fifo" : "/broadcast?abstraction=\(kind)"
        for reader in readers
        where reader.knownAt <= scheduler.now && (kind != "fifo" || reader.node === recipient) {
            let receiver: Keeper = Keeper(reader.node)
            reader.expected[number] = receiver
            afterStoring(by: receiver) { if !$0 { reader.expected[number] = nil } }
        }
        let sender: Keeper = Keeper(scheduler.pick(cluster.members))
        let response: Response = try await client.send(
            Request("POST \(target)&channel=links", "\(kind) \(number)"), to: sender.node)
        // A request without a response may still be sent later, so its order is undefined.
        guard response.status == 202 else { return _ = unordered.insert(number) }
        add(sender, asKeeperOf: number)
    }

    private func add(_ keeper: Keeper, asKeeperOf number: Int) {
        afterStoring(by: keeper) { [self] in if $0 { keepers[number, default: []].append(keeper) } }
    }

    private func owed(to reader: Reader) -> [Int] {
        reader.expected.filter { number, receiver in
            receiver.remembers(in: cluster)
                && keepers[number, default: []].contains { $0.remembers(in: cluster) }
        }.keys.sorted()
    }

    private func read(_ reader: Reader, with client: Client) async throws {
        var progressAt: Instant = scheduler.now
        while cluster.members.contains(where: { $0 === reader.node }) {
            guard isSending || reader.atomic < atomicCount || !owed(to: reader).isEmpty else { return }
            if isSending { progressAt = scheduler.now }
            try Invariant.broadcast.require(
                scheduler.now < cluster.recoveryDeadline(since: progressAt),
                "\(reader.node.name) has delivered \(reader.atomic) of \(atomicCount) atomic broadcasts, "
                    + "and lacks \(owed(to: reader).prefix(9)) without a gap")
            try await readAtomic(reader, with: client)
            try await readLinks(reader, with: client)
            try await scheduler.sleep(upTo: .seconds(1))
        }
    }

    private func readLinks(_ reader: Reader, with client: Client) async throws {
        if reader.process !== reader.node.server {
            (reader.process, reader.delivered, reader.consumed, reader.last) = (
                reader.node.server, [], [], [:]
            )
        }
        let inbox: String = "/inbox/\(reader.node.name)"
        let page: Response = try await client.send(
            Request("GET \(inbox)?channel=links&max=100"), to: reader.node)
        let items: [JSONValue] = page.json["items"]?.elements ?? []
        var shown: Set<Int> = []
        for item in items { try receive(item, by: reader, shown: &shown) }
        guard let id = items.last?["id"]?.string else { return }
        let response: Response = try await client.send(
            Request("POST \(inbox)/ack?upto=\(id)&channel=links"), to: reader.node)
        // A gap may have changed its ID meanwhile, and then nothing is acknowledged.
        if response.isSuccess, items.last?["gap"] == nil { reader.consumed.formUnion(shown) }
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

    private func receive(_ item: JSONValue, by reader: Reader, shown: inout Set<Int>) throws {
        guard item["gap"] == nil else {
            guard reader.gaps.insert(item["id"]?.string ?? "").inserted else { return }
            scheduler.statistics.count("inboxGap")
            return reader.expected = [:]
        }
        let words: [Substring] = (item["body"]?.string ?? "").split(separator: " ")
        let (kind, number): (Substring, Int) = (words.first ?? "", words.last.flatMap { Int($0) } ?? 0)
        let (name, sender): (String, String) = (reader.node.name, item["from"]?.string ?? "")
        try Invariant.broadcast.require(
            1...linkCount ~= number, "\(name) delivers \(words), which was not sent")
        try Invariant.broadcast.require(
            shown.insert(number).inserted && !reader.consumed.contains(number), "\(name) repeats \(words)")
        guard reader.delivered.insert(number).inserted else { return }
        reader.expected[number] = nil
        if kind != "best_effort" { add(Keeper(reader.node), asKeeperOf: number) }
        guard kind == "fifo" || kind == "causal", !unordered.contains(number) else { return }
        let last: Int = reader.last.updateValue(number, forKey: "\(kind) \(sender)") ?? 0
        try Invariant.broadcast.require(
            last < number, "\(name) delivers \(words) from \(sender) after \(last)")
    }
}
