import JSON
import Primitives
import Simulator

/// An operator who follows the manual, and waits for nothing that it does not mention.
final class Procedures {
    enum Kind: String, CaseIterable {
        case rollingRestart, diskReplacement, hostReplacement, drain, move, leaderTransfer, backup, recovery
    }

    /// A new cloud volume is slow at first.
    private static let newDiskLatency: Instant.TimeAmount = .milliseconds(30)

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let admin: Client
    private var hasRecovered: Bool = false

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
        admin = Client(cluster, token: nil)
    }

    /// Starts three voters and a host, with users and namespaces.
    func install() async throws {
        for machine in cluster.members { try cluster.start(machine) }
        for machine in cluster.members {
            try await admin.retry(Request("GET /cluster"), to: machine) {
                $0.json["level"]?.integer ?? 0 >= Int64(FormatLevel.oldestServed.rawValue)
            }
        }
        admin.token = try await admin.require("POST /auth/bootstrap").json["token"]?.string
        cluster.adminToken = admin.token
        try await grantNamespaces()
        try await admin.retry(NamespaceWorkload.grant)
        try await admin.require(
            "PUT /auth/users/app", #"{"roles":["app","scratch"],"password":"correct-horse"}"#)
        cluster.appToken = try await admin.require("POST /auth/tokens", #"{"user":"app"}"#).json["token"]?
            .string
        try await admin.require("PUT /auth?enabled=true")
        try await addHosts(1)
        try await admin.require("PUT /ns/orders")
        try await admin.require("PUT /ns/carts", #"{"shards":\#(scheduler.plan.number(in: 2...3))}"#)
        try await awaitPlacement()
    }

    private func grantNamespaces() async throws {
        let grants: [String] = ["*", "orders/*", "carts/*", "ledger/*", "vault/*"].map {
            #"{"resource":"\#($0)","actions":["read","write","watch","acquire"]}"#
        }
        try await admin.require("PUT /auth/roles/app", #"{"grants":[\#(grants.joined(separator: ","))]}"#)
    }

    func perform(_ kind: Kind) async throws {
        let machine: Machine = scheduler.pickForPlan(cluster.members)
        scheduler.statistics.count(kind.rawValue)
        scheduler.trace("operator: \(kind)")
        for member in cluster.members { try await awaitReady(member) }
        switch kind {
        case .rollingRestart, .diskReplacement: try await roll(replacesDisks: kind == .diskReplacement)
        case .hostReplacement: try await replaceHost()
        case .drain:
            try await admin.retry(Request("PATCH /members/\(machine.name)", #"{"drain":true}"#))
            try await scheduler.sleep(upTo: .seconds(8))
            try await admin.require("PATCH /members/\(machine.name)", #"{"drain":false}"#)
        case .move:
            let nodes: [String] = cluster.members.filter { $0 !== machine }.map(\.name)
            try await admin.retry(Request("PATCH /ns/orders", #"{"nodes":\#(nodes)}"#))
        case .leaderTransfer:
            try await admin.send(Request("POST \(scheduler.pickForPlan(["", "/ns/orders"]))/leader/transfer"))
        case .recovery:
            // Each recovery ends by deleting its namespace, and the grant with it.
            if exchange(&hasRecovered, with: true) { try await grantNamespaces() }
            try await Recovery(cluster).perform()
        case .backup:
            // It fails while a namespace is unavailable or is being deleted.
            guard try await cluster.run(["backup", "archive"]) == nil else { return }
            let failure: String? = try await cluster.run(["backup", "verify", "archive"])
            try Invariant.backup.require(failure == nil, failure ?? "")
        }
    }

    func awaitReady(_ machine: Machine) async throws {
        try await admin.retry(Request("GET /readyz"), to: machine, until: \.isSuccess)
    }

    /// Waits until any node may be stopped and no replica is moving.
    func awaitHealth() async throws {
        try await awaitPlacement()
        for machine in cluster.members {
            try await awaitReady(machine)
            try await checkStop(machine)
        }
    }

    private func awaitPlacement() async throws {
        try await admin.retry(Request("GET /ns")) {
            $0.json["items"]?.elements?.allSatisfy { $0["state"]?.string == "ready" } == true
        }
    }

    private func checkStop(_ machine: Machine) async throws {
        try await admin.retry(Request("GET /members/\(machine.name)/check-stop")) { $0.isSuccess }
    }

    private func roll(replacesDisks: Bool) async throws {
        let order: [Machine] = scheduler.pickForPlan([cluster.members, cluster.members.reversed()])
        try await checkStop(order[0])
        let latencies: [Instant.TimeAmount] = order.map(\.syncLatency)
        defer { for (machine, latency) in zip(order, latencies) { machine.syncLatency = latency } }
        for machine in order {
            try await cluster.stop(machine)
            let hosted: Set<String> = cluster.replicas(on: machine)
            if replacesDisks {
                try machine.disk.remove(machine.dataDirectory)
                machine.lostDisks += 1
                machine.syncLatency = scheduler.plan.duration(.milliseconds(1), Self.newDiskLatency)
            }
            try await scheduler.sleep(upTo: .seconds(1))
            try cluster.start(machine)
            try await awaitReady(machine)
            try await requireVotes(of: machine, hosting: hosted)
        }
    }

    /// A node that has become ready must not be the reason why another one can't be stopped.
    private func requireVotes(of machine: Machine, hosting hosted: Set<String>) async throws {
        let other: Machine = scheduler.pick(cluster.members.filter { $0 !== machine })
        let response: Response = try await admin.send(
            Request("GET /members/\(other.name)/check-stop"), to: machine)
        // A replica that has begun to move here since can't have caught up.
        guard cluster.replicas(on: machine).isSubset(of: hosted) else { return }
        for group in response.json["at_risk"]?.elements ?? [] {
            // These namespaces may have been created or restored since.
            let name: String = group["name"]?.string ?? ""
            if name == "scratch" || name.hasPrefix(RestoreWorkload.namespace) { continue }
            let missing: [JSONValue] = group["unavailable"]?.elements ?? []
            try Invariant.readiness.require(
                !missing.contains { $0.string == machine.name },
                "\(machine.name) is ready, but the stop check gets \(response)")
        }
    }

    /// Starts the hosts together.
    func addHosts(_ count: Int) async throws {
        let hosts: [Machine] = try (0..<count).map { _ in try cluster.addMachine() }
        for host in hosts { try cluster.start(host) }
        for host in hosts { try await awaitReady(host) }
        cluster.members += hosts
    }

    /// Lets drains, repairs and removals move a namespace again.
    func unpin(_ name: String) async throws {
        let response: Response = try await admin.retry(Request("GET /ns/\(name)"))
        guard response.json["pinned"]?.bool == true, let count = response.json["replicas"]?.integer else {
            return
        }
        try await admin.require("PATCH /ns/\(name)", #"{"replicas":\#(count)}"#)
    }

    func replaceHost() async throws {
        let old: Machine = cluster.members[cluster.members.count - 1]
        try await addHosts(1)
        for name in ["orders", "ledger"] { try await unpin(name) }
        try await admin.retry(Request("DELETE /members/\(old.name)")) {
            $0.json["status"]?.string == "committed" || $0.status == 404
        }
        cluster.members.removeAll { $0 === old }
        try await cluster.stop(old)
    }
}
