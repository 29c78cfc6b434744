import JSON
import Primitives
import Simulator

/// Participants pay each other by steps through all nodes. Each payment must arrive once and in its sender's
/// order, and every global snapshot must have all the money.
final class BankWorkload: Workload {
    private static let deposit: Int64 = 1_000
    private static let names: [String] = ["bank-a", "bank-b", "bank-c"]

    private final class Account {
        let name: String
        var balance: Int64 = BankWorkload.deposit
        var steps: Int = 0
        /// The number of payments to and from each other account.
        var sent: [String: Int64] = [:]
        var received: [String: Int64] = [:]
        var lamport: Int64 = 0

        init(_ name: String) { self.name = name }
    }

    private let accounts: [Account] = BankWorkload.names.map(Account.init)
    private var namespace: String = ""

    override func start() {
        namespace = scheduler.pickForPlan(["", "/ns/orders"])
        spawn { [self] client in
            for account in accounts {
                try await client.require("PUT \(namespace)/participants/\(account.name)?ttl=24h")
                try await step(account, with: client)
            }
            for account in accounts {
                loop(pausingUpTo: .milliseconds(700)) { [self] client in
                    try await step(
                        account, taking: try await read(account, with: client), pays: true, with: client)
                }
            }
            loop(pausingUpTo: .seconds(3)) { [self] in try await audit(with: $0) }
        }
    }

    private func read(_ account: Account, with client: Client) async throws -> [JSONValue] {
        client.node = scheduler.pick(cluster.members)
        return try await client.require("GET \(namespace)/inbox/\(account.name)?max=20&wait=300ms")
            .json["items"]?.elements ?? []
    }

    private func step(
        _ account: Account, taking items: [JSONValue] = [], pays: Bool = false, with client: Client
    )
        async throws
    {
        for item in items { try receive(item, by: account) }
        var payments: String = ""
        if pays {
            let (payee, amount): (String, Int64) = (scheduler.pick(Self.names), scheduler.pick([1, 7, 50]))
            account.sent[payee, default: 0] += 1
            account.balance -= amount
            payments = #"{"to":"\#(payee)","body":"\#(account.sent[payee, default: 0]) \#(amount)"}"#
        }
        account.steps += 1
        let ids: String = items.compactMap { $0["id"]?.string }.map { #""\#($0)""# }.joined(separator: ",")
        var request: Request = Request(
            "POST \(namespace)/participants/\(account.name)/step",
            #"{"take":[\#(ids)],"state":\#(account.balance),"send":[\#(payments)],"#
                + #""then":[{"incr":{"key":"\#(account.name)","by":1}}]}"#)
        request.idempotencyKey = "\(account.name)-\(account.steps)"
        let response: Response = try await client.retry(request)
        try Invariant.inbox.require(response.isSuccess, "\(request) gets \(response)")
        let lamport: Int64 = response.json["lamport"]?.integer ?? 0
        try Invariant.clock.require(
            lamport > account.lamport,
            "a step of \(account.name) has the time \(lamport) after \(account.lamport)")
        account.lamport = lamport
    }

    private func receive(_ item: JSONValue, by account: Account) throws {
        let (payer, fields): (String, [Int64]) = (item["from"]?.string ?? "", Self.fields(of: item))
        account.received[payer, default: 0] += 1
        try Invariant.inbox.require(
            fields.count == 2 && fields[0] == account.received[payer],
            "\(account.name) gets \(fields) from \(payer) out of order")
        account.balance += fields[1]
        account.lamport = max(account.lamport, item["lamport"]?.integer ?? .max)
    }

    private static func fields(of item: JSONValue) -> [Int64] {
        (item["body"]?.string ?? "").split(separator: " ").compactMap { Int64($0) }
    }

    private func audit(with client: Client) async throws {
        client.node = scheduler.pick(cluster.members)
        let snapshot: JSONValue = try await client.require("POST \(namespace)/state/snapshot").json
        var total: Int64 = 0
        for payer in Self.names {
            total += snapshot["states"]?[payer]?["state"]?.integer ?? 0
            for payee in Self.names {
                let payments: [JSONValue] = snapshot["channels"]?["\(payer)->\(payee)"]?.elements ?? []
                total += payments.compactMap { Self.fields(of: $0).last }.reduce(0, +)
            }
        }
        try Invariant.inbox.require(
            total == Self.deposit * Int64(accounts.count), "a global snapshot has \(total) in all")
    }

    override func verify() async throws {
        let client: Client = Client(cluster, token: cluster.appToken)
        for account in accounts {
            while case let items = try await read(account, with: client), !items.isEmpty {
                try await step(account, taking: items, with: client)
            }
            for payer in accounts {
                try Invariant.inbox.require(
                    account.received[payer.name] == payer.sent[account.name],
                    "\(account.name) lacks payments from \(payer.name)")
            }
            let counter: Response = try await client.require("GET \(namespace)/kv/\(account.name)")
            try Invariant.exactlyOnce.require(
                Int(text(counter.body)) == account.steps,
                "the \(account.steps) steps of \(account.name) were counted as \(counter)")
        }
        try await audit(with: client)
    }
}
