import JSON
import Primitives
import Simulator

/// Grows the cluster, and injects a fault that leaves a namespace with a healthy quorum.
struct FleetScenarios {
    enum Kind: String, CaseIterable {
        case hungFollowerDisk, hungLeaderDisk, cutReplicaLink, cutRelayLink, lostHosts, hungHost
    }

    private static let path: String = "/ns/ledger"
    private static let replicaCount: Int = 3
    private static let addedHosts: ClosedRange<Int> = 2...5
    /// The fault may begin at any time between two renewals.
    private static let minWarmUp: Instant.TimeAmount = .seconds(2)
    private static let maxWarmUp: Instant.TimeAmount = .seconds(6)
    private static let faultDuration: Instant.TimeAmount = .seconds(16)
    /// A sync takes at least half of this, so it outlasts the fault.
    private static let hungLatency: Instant.TimeAmount = faultDuration * 2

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
        scheduler.statistics.count(kind.rawValue)
        try await procedures.addHosts(scheduler.plan.number(in: Self.addedHosts))
        let replicas: [Machine] = cluster.members.suffix(Self.replicaCount)
        try await admin.require("PUT \(Self.path)", #"{"nodes":\#(replicas.map(\.name))}"#)
        try await procedures.awaitHealth()
        if kind == .lostHosts { return try await loseHosts() }
        if kind == .hungHost { return try await hang(scheduler.pickForPlan(replicas)) }

        let workload: AvailabilityWorkload = AvailabilityWorkload(cluster, path: Self.path)
        workload.start()
        try await scheduler.sleep(for: scheduler.plan.duration(Self.minWarmUp, Self.maxWarmUp))
        let leader: String? = try await admin.require("GET \(Self.path)/leader").json["name"]?.string
        let victim: Machine = scheduler.pickForPlan(
            kind == .cutRelayLink
                ? cluster.members.dropLast(Self.replicaCount)
                : replicas.filter { ($0.name == leader) == (kind == .hungLeaderDisk) })
        let latency: Instant.TimeAmount = victim.syncLatency
        if kind == .cutReplicaLink || kind == .cutRelayLink {
            victim.unreachable = Set(replicas.filter { $0.name == leader }.map(\.number))
        } else {
            victim.syncLatency = Self.hungLatency
        }
        scheduler.trace("fault: \(kind) on \(victim.name)")
        workload.faultBegan()
        try await scheduler.sleep(for: Self.faultDuration)
        workload.requestStop()
        scheduler.trace("fault: ended")
        victim.unreachable = []
        victim.syncLatency = latency
        try await workload.finish()
    }

    /// A node whose disk hangs must lose its replica, and get none of a new namespace.
    private func hang(_ victim: Machine) async throws {
        try await cluster.runUntilSuccess(["placement", "set", "--repair-after", "3s"])
        let latency: Instant.TimeAmount = exchange(&victim.syncLatency, with: Self.hungLatency)
        func isReadyElsewhere(_ response: Response) -> Bool {
            response.json["state"]?.string == "ready" && !response.json.strings("nodes").contains(victim.name)
        }
        try await admin.retry(Request("PUT \(Self.path)/kv/key", "value"))
        try await admin.retry(Request("GET \(Self.path)"), until: isReadyElsewhere)
        try await admin.retry(Request("PUT /ns/later", #"{"shards":4}"#))
        try await admin.retry(Request("GET /ns/later"), until: isReadyElsewhere)
        victim.syncLatency = latency
    }

    /// An autoscaler replaces hosts without warning, until over a third of the members are dead.
    private func loseHosts() async throws {
        try await cluster.runUntilSuccess(["placement", "set", "--repair-after", "3s"])
        for _ in 0...cluster.members.count / 2 {
            try await procedures.addHosts(1)
            let nodes: [String] = try await admin.require("GET \(Self.path)").json.strings("nodes")
            let hosts: [Machine] = Array(cluster.members.dropFirst(cluster.voters.count))
            let victim: Machine = hosts.first { nodes.contains($0.name) } ?? hosts[0]
            cluster.members.removeAll { $0 === victim }
            cluster.kill(victim)
            try await admin.retry(Request("GET /ns")) { response in
                response.json["items"]?.elements?.allSatisfy {
                    $0["state"]?.string == "ready" && !$0.strings("nodes").contains(victim.name)
                } == true
            }
        }
    }
}
