import JSON
import Primitives
import Simulator

/// Sends numbered messages to one participant through all nodes, and sometimes fills its inbox.
///
/// By default, each accepted message must arrive once and in order. Over a link, a gap may take its place.
final class InboxWorkload: Workload {
    private static let burstSize: Int = 300
    private static let burstPadding: String = String(repeating: " ", count: 60_000)
    /// A process that ends sooner after a message may not have stored that it has one.
    private static let storingTime: Instant.TimeAmount = .seconds(1)

    private let usesLinks: Bool
    private let name: String
    private let home: Machine
    private var count: Int = 0
    /// The accepted messages that have not arrived, and that no later gap stands for.
    private var expected: Set<Int> = []
    /// The node that has accepted each message, and how many disks it had lost by then.
    private var accepted: [Int: (node: Machine, lostDisks: Int)] = [:]
    /// By ID, because an item comes again until its acknowledgement has succeeded.
    private var seen: Set<String> = []
    private var delivered: Set<Int> = []
    private var last: [String: Int] = [:]
    private var isReading: Bool = true
    private var isSending: Bool = true

    init(_ cluster: Cluster, usesLinks: Bool) {
        self.usesLinks = usesLinks
        name = usesLinks ? "linked" : "logged"
        home = cluster.scheduler.pickForPlan(cluster.voters)
        super.init(cluster)
    }

    override func start() {
        let hasBurst: Bool = scheduler.plan.number(in: 0...3) == 0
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
        let (number, sender): (Int, Machine) = (count, client.node)
        let processes: [SimulatedProcess?] = [sender.server, home.server]
        let query: String = usesLinks ? "?delivery=reliable&ordering=fifo" : ""
        expected.insert(number)
        let response: Response = try await client.send(
            Request("POST /messages/\(name)\(query)", "\(number) \(padding)"), to: sender)
        guard response.isSuccess else { return _ = expected.remove(number) }
        accepted[number] = (sender, sender.lostDisks)
        guard usesLinks else { return }
        spawn { [self] _ in
            try await scheduler.sleep(for: Self.storingTime)
            if processes[0] !== sender.server || processes[1] !== home.server { expected.remove(number) }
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
            if usesLinks { expected = expected.filter(isRemembered) }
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

    /// Only the sender's disk knows of a message that is still on a link.
    private func isRemembered(_ number: Int) -> Bool {
        guard let (node, lostDisks) = accepted[number] else { return true }
        return node.lostDisks == lostDisks && cluster.members.contains { $0 === node }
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
        guard accepted[number] != nil else { return }
        let earlier: Int = last.updateValue(number, forKey: usesLinks ? item["from"]?.string ?? "" : "") ?? 0
        try Invariant.inbox.require(earlier < number, "\(name) gets \(number) after \(earlier)")
    }
}
