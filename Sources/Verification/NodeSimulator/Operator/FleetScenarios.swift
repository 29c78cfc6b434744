import JSON
import Primitives
import Simulator

/// Grows the cluster, and injects a fault that leaves a namespace with a healthy quorum.
struct FleetScenarios {
    enum Kind {
        case gray(GrayFailure.Kind)
        case lostHosts, hungHost, returningHost, slowFleet, leaderZone

        static let all: [Kind] =
            GrayFailure.Kind.allCases.map(gray) + [
                .lostHosts, .hungHost, .returningHost, .slowFleet, .leaderZone,
            ]

        var name: String { if case .gray(let kind) = self { kind.rawValue } else { "\(self)" } }
    }

    private static let path: String = "/ns/ledger"
    private static let replicaCount: Int = 3
    /// Most fleets are small, because a run's cost grows with the square of the size.
    private static let addedHosts: [Int] = [2, 2, 2, 2, 3, 3, 3, 3, 4, 5, 5, 16]
    /// The one-way delays between zones, in milliseconds.
    private static let distances: [Int] = [0, 1, 15, 75]
    private static let maxLostHosts: Int = 5
    private static let secretOverlap: Instant.TimeAmount = .seconds(15)
    private static let slowTime: Instant.TimeAmount = .seconds(25)

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let procedures: Procedures
    private let admin: Client

    init(_ cluster: Cluster, _ procedures: Procedures) {
        self.cluster = cluster
        self.procedures = procedures
        scheduler = cluster.scheduler
        admin = Client(cluster, token: cluster.adminToken)
    }

    func perform(_ kind: Kind) async throws {
        scheduler.statistics.count(kind.name)
        cluster.network.zoneDistance = .milliseconds(scheduler.pickForPlan(Self.distances))
        try await procedures.addHosts(scheduler.pickForPlan(Self.addedHosts))
        let replicas: [Machine] = cluster.members.suffix(Self.replicaCount)
        try await admin.require("PUT \(Self.path)", #"{"nodes":\#(replicas.map(\.name))}"#)
        try await procedures.awaitHealth()
        switch kind {
        case .gray(let fault):
            try await GrayFailure(cluster: cluster, admin: admin, path: Self.path, replicas: replicas).inject(
                fault)
        case .lostHosts: try await loseHosts()
        case .hungHost: try await hang(scheduler.pickForPlan(replicas))
        case .returningHost: try await expireAndReturn(scheduler.pickForPlan(replicas))
        case .slowFleet: try await slowDownAll(replicas)
        case .leaderZone: try await setLeaderZone()
        }
    }

    private func shortenDelays() async throws {
        try await procedures.unpin("ledger")
        try await cluster.runUntilSuccess([
            "placement", "set", "--repair-after", "3s", "--remove-after", "5s",
        ])
    }

    private func awaitRemovals() async throws {
        try await admin.retry(Request("GET /placement")) {
            Set($0.json["nodes"]?.elements?.map { $0["name"]?.string } ?? [])
                == Set(cluster.members.map(\.name))
        }
    }

    /// A host is removed while it is stopped or cut off, and must join again by itself.
    private func expireAndReturn(_ host: Machine) async throws {
        try await shortenDelays()
        cluster.members.removeAll { $0 === host }
        if scheduler.plan.coinFlip() { cluster.kill(host) }
        host.unreachable = Set(cluster.members.map(\.number))
        try await awaitRemovals()
        try await replacePeerSecret()
        host.unreachable = []
        if host.server == nil { try cluster.start(host) }
        try await procedures.awaitReady(host)
        cluster.members.append(host)
        try await awaitRemovals()
    }

    /// Removes another host, and waits until the old peer secret is invalid.
    private func replacePeerSecret() async throws {
        try await procedures.replaceHost()
        for machine in cluster.members {
            try await admin.retry(Request("GET /peer/secret"), to: machine) { $0.json["epoch"] != nil }
        }
        try await scheduler.sleep(for: Self.secretOverlap)
    }

    /// If all disks are slow, no leader and no replica may move.
    private func slowDownAll(_ replicas: [Machine]) async throws {
        func placement() async throws -> [JSONValue?] {
            [
                try await admin.require("GET \(Self.path)").json["nodes"],
                try await admin.require("GET \(Self.path)/leader").json["term"],
                try await admin.require("GET /leader").json["term"],
            ]
        }
        try await procedures.unpin("ledger")
        try await scheduler.sleep(for: Self.slowTime)
        try await procedures.awaitHealth()
        try await admin.require("PATCH /placement", #"{"repair_after":"3s"}"#)
        let latency: Instant.TimeAmount = replicas[0].syncLatency
        let before: [JSONValue?] = try await placement()
        let end: Instant = scheduler.now + Self.slowTime
        for machine in cluster.members { machine.syncLatency = GrayFailure.slowLatency }
        while scheduler.now < end { try await admin.require("PUT \(Self.path)/kv/key", "value") }
        let after: [JSONValue?] = try await placement()
        try Invariant.placement.require(before == after, "slow disks have changed \(before) to \(after)")
        for machine in cluster.members { machine.syncLatency = latency }
    }

    /// The leaders must reach their zone, and return to it after it was down.
    private func setLeaderZone() async throws {
        let zone: String = scheduler.pickForPlan(cluster.voters).zone ?? ""
        let machines: [Machine] = cluster.members.filter { $0.zone == zone }
        func awaitLeaders() async throws {
            for path in ["", "/ns/carts.0", "/ns/carts.1", Self.path] {
                try await admin.retry(Request("GET \(path)/leader")) {
                    machines.map(\.name).contains($0.json["name"]?.string ?? "")
                }
            }
        }
        for name in ["default", "carts", "ledger"] {
            try await cluster.runUntilSuccess(["ns", "set", name, "--leader-zone", zone])
        }
        try await awaitLeaders()
        for machine in machines { cluster.kill(machine) }
        for path in ["", Self.path] { try await admin.require("PUT \(path)/kv/key", "value") }
        for machine in machines { try cluster.start(machine) }
        try await awaitLeaders()
    }

    /// A node whose disk hangs must lose its replica, and get none of a new namespace.
    private func hang(_ victim: Machine) async throws {
        try await shortenDelays()
        let latency: Instant.TimeAmount = exchange(&victim.syncLatency, with: GrayFailure.hungLatency)
        func isReadyElsewhere(_ response: Response) -> Bool {
            response.json["state"]?.string == "ready" && !response.json.strings("nodes").contains(victim.name)
        }
        try await admin.retry(Request("PUT \(Self.path)/kv/key", "value"))
        try await admin.retry(Request("GET \(Self.path)"), until: isReadyElsewhere)
        try await admin.retry(Request("PUT /ns/later", #"{"shards":4}"#))
        try await admin.retry(Request("GET /ns/later"), until: isReadyElsewhere)
        victim.syncLatency = latency
    }

    /// An autoscaler replaces hosts without warning, and reuses some addresses. No dead member may remain.
    private func loseHosts() async throws {
        try await procedures.unpin("ledger")
        try await cluster.runUntilSuccess(["placement", "set", "--repair-after", "3s"])
        for _ in 0..<min(Self.maxLostHosts, cluster.members.count / 2 + 1) {
            let nodes: [String] = try await admin.require("GET \(Self.path)").json.strings("nodes")
            let hosts: [Machine] = Array(cluster.members.dropFirst(cluster.voters.count))
            let victim: Machine = hosts.first { nodes.contains($0.name) } ?? hosts[0]
            cluster.members.removeAll { $0 === victim }
            cluster.kill(victim)
            let successor: Machine = try cluster.addMachine()
            if scheduler.plan.coinFlip() { successor.addressNumber = victim.addressNumber }
            try cluster.start(successor)
            try await procedures.awaitReady(successor)
            cluster.members.append(successor)
            try await admin.retry(Request("GET /ns")) { response in
                response.json["items"]?.elements?.allSatisfy {
                    $0["state"]?.string == "ready" && !$0.strings("nodes").contains(victim.name)
                } == true
            }
        }
        try await shortenDelays()
        try await awaitRemovals()
    }
}
