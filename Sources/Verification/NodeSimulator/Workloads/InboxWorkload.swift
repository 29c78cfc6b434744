import JSON
import Primitives
import Simulator

/// Sends numbered messages to one participant through all nodes, and sometimes fills its inbox.
///
/// By default, each accepted message must arrive once and in order. Over a link, a gap may take its place,
/// and a stubborn one may come again and in any order.
final class InboxWorkload: Workload {
    enum Delivery: String {
        case logged = ""
        case reliable = "?delivery=reliable&ordering=fifo"
        case stubborn = "?delivery=stubborn&ttl=3s"
    }

    private static let burstSize: Int = 300
    private static let burstPadding: String = String(repeating: " ", count: 60_000)

    private let delivery: Delivery
    private let home: Machine
    private var count: Int = 0
    /// The accepted messages that have not arrived, and that no later gap stands for.
    private var expected: Set<Int> = []
    /// The node that has accepted each message.
    private var accepted: [Int: Keeper] = [:]
    /// By ID, because an item comes again until its acknowledgement has succeeded.
    private var seen: Set<String> = []
    private var delivered: Set<Int> = []
    private var last: [String: Int] = [:]
    private var isReading: Bool = true
    private var isSending: Bool = true

    private var name: String { "\(delivery)" }
    private var usesLinks: Bool { delivery != .logged }

    init(_ cluster: Cluster, _ delivery: Delivery) {
        self.delivery = delivery
        home = cluster.scheduler.pickForPlan(cluster.voters)
        super.init(cluster)
    }

    override func start() {
        let hasBurst: Bool = scheduler.plan.number(in: 0...3) == 0 && delivery != .stubborn
        spawn { [self] client in
            try await client.retry(Request("PUT /participants/\(name)?ttl=24h"), to: home, until: \.isSuccess)
            spawn { [self] in try await read(with: $0) }
            if hasBurst { try await fill(with: client) }
            while !isStopping {
                client.node = scheduler.pick(cluster.members)
                try await send(with: client)
                try await scheduler.sleep(upTo: .milliseconds(600))
            }
            isSending = false
        }
    }

    private func fill(with client: Client) async throws {
        scheduler.statistics.count("fullInbox")
        isReading = false
        for _ in 0..<Self.burstSize where !isStopping { try await send(Self.burstPadding, with: client) }
        isReading = true
    }

    private func send(_ padding: String = "", with client: Client) async throws {
        count += 1
        let (number, sender, receiver): (Int, Keeper, Keeper) = (count, Keeper(client.node), Keeper(home))
        expected.insert(number)
        let response: Response = try await client.send(
            Request("POST /messages/\(name)\(delivery.rawValue)", "\(number) \(padding)"), to: sender.node)
        guard response.isSuccess else { return _ = expected.remove(number) }
        accepted[number] = sender
        for keeper in usesLinks ? [sender, receiver] : [] {
            afterStoring(by: keeper) { [self] in if !$0 { expected.remove(number) } }
        }
    }

    private func read(with client: Client) async throws {
        var progressAt: Instant = scheduler.now
        while isSending || !expected.isEmpty {
            if isSending { progressAt = scheduler.now }
            try Invariant.inbox.require(
                scheduler.now < cluster.recoveryDeadline(since: progressAt),
                "\(name) gets neither the accepted messages \(expected.sorted().prefix(9)) nor a gap")
            try await scheduler.sleep(upTo: .milliseconds(800))
            if usesLinks { expected = expected.filter { accepted[$0]?.remembers(in: cluster) ?? true } }
            guard isReading else { continue }
            let page: Response = try await client.send(Request("GET /inbox/\(name)?max=40"), to: home)
            let items: [JSONValue] = page.json["items"]?.elements ?? []
            for item in items where seen.insert(item["id"]?.string ?? "").inserted { try receive(item) }
            guard let id = items.last?["id"]?.string else { continue }
            try await client.send(Request("POST /inbox/\(name)/ack?upto=\(id)"), to: home)
            for gap in items.compactMap({ $0["gap"] == nil ? nil : $0["id"]?.string }) {
                try await client.send(Request("POST /inbox/\(name)/ack?id=\(gap)"), to: home)
            }
        }
    }

    private func receive(_ item: JSONValue) throws {
        guard item["gap"] == nil else {
            scheduler.statistics.count("inboxGap")
            try Invariant.inbox.require(usesLinks, "\(name) gets a gap")
            return expected = []
        }
        let number: Int = Int((item["body"]?.string ?? "").prefix { $0 != " " }) ?? 0
        try Invariant.inbox.require(1...count ~= number, "\(name) gets \(number), which was not sent")
        try Invariant.inbox.require(delivered.insert(number).inserted, "\(name) gets \(number) twice")
        expected.remove(number)
        // A request without a response may still be sent later, so its order is undefined.
        guard accepted[number] != nil, delivery != .stubborn else { return }
        let earlier: Int = last.updateValue(number, forKey: usesLinks ? item["from"]?.string ?? "" : "") ?? 0
        try Invariant.inbox.require(earlier < number, "\(name) gets \(number) after \(earlier)")
    }
}
