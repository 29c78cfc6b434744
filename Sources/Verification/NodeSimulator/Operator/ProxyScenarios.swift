import JSON
import Primitives
import Simulator

/// Lets the proxy between the nodes disturb their connections, while the nodes themselves are healthy.
struct ProxyScenarios {
    enum Kind: String, CaseIterable {
        case closing, aging, reloading, freezing, freezingPool, badGateway, failover, blockedPort, lostPackets

        func passesUpgrades(_ scheduler: Scheduler) -> Bool {
            switch self {
            case .closing, .freezingPool, .badGateway: false
            case .freezing: true
            case .aging, .reloading, .failover, .blockedPort, .lostPackets: scheduler.plan.coinFlip()
            }
        }
    }

    /// The voters have the replicas, so the host relays. Only the second namespace becomes quiescent.
    private static let busyPath: String = "/ns/ledger"
    private static let idlePath: String = "/ns/vault"
    /// Leaders are balanced once after the start.
    private static let settlingTime: Instant.TimeAmount = .seconds(12)
    private static let faultTime: Instant.TimeAmount = .seconds(20)
    private static let checkedTime: Instant.TimeAmount = .seconds(10)
    private static let replacementTime: Instant.TimeAmount = .seconds(8)
    private static let handOverTime: Instant.TimeAmount = .seconds(25)
    /// Shorter than the election timeout, less a heartbeat interval.
    private static let failoverTime: Instant.TimeAmount = .milliseconds(350)
    /// That time assumes a local network.
    private static let maxLatency: Instant.TimeAmount = .milliseconds(2)
    private static let errorsPerMillion: Int = 30_000

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let procedures: Procedures
    private let proxy: Proxy
    private let admin: Client

    /// Call this before the nodes start.
    static func addProxy(for kind: Kind, to cluster: Cluster) {
        cluster.network.maxLatency = min(cluster.network.maxLatency, maxLatency)
        cluster.network.proxy = Proxy(
            in: cluster.network, passesUpgrades: kind.passesUpgrades(cluster.scheduler))
    }

    init(_ cluster: Cluster, _ procedures: Procedures) {
        guard let proxy = cluster.network.proxy else { preconditionFailure("the cluster has no proxy") }
        self.cluster = cluster
        self.procedures = procedures
        self.proxy = proxy
        scheduler = cluster.scheduler
        admin = Client(cluster, token: cluster.adminToken)
    }

    func perform(_ kind: Kind) async throws {
        scheduler.statistics.count(kind.rawValue)
        for path in [Self.busyPath, Self.idlePath] {
            try await admin.require("PUT \(path)", #"{"nodes":\#(cluster.voters.map(\.name))}"#)
        }
        try await procedures.awaitHealth()
        try await scheduler.sleep(for: Self.settlingTime)
        scheduler.trace("fault: \(kind); the proxy passes upgrades: \(proxy.passesUpgrades)")
        switch kind {
        case .failover: try await killLeader()
        case .blockedPort, .lostPackets: try await impairLeader(kind)
        default: try await disturbConnections(kind)
        }
    }

    private func startClients(at machines: [Machine]) -> [LatencyWorkload] {
        let workloads: [LatencyWorkload] = ["", Self.busyPath].map {
            LatencyWorkload(cluster, path: $0, at: machines)
        }
        for workload in workloads { workload.start() }
        return workloads
    }

    /// Requires service from `delay` on, for a while, and then ends the clients.
    private func finish(_ workloads: [LatencyWorkload], after delay: Instant.TimeAmount) async throws {
        for workload in workloads { workload.requiredFrom = scheduler.now + delay }
        try await scheduler.sleep(for: delay + Self.checkedTime)
        for workload in workloads { workload.requestStop() }
        for workload in workloads { try await workload.finish() }
    }

    private func terms(of paths: [String]) async throws -> [Int64] {
        var terms: [Int64] = []
        for path in paths {
            terms.append(try await admin.require("GET \(path)/leader").json["term"]?.integer ?? 0)
        }
        return terms
    }

    private func requireTerms(_ before: [Int64], of paths: [String]) async throws {
        let after: [Int64] = try await terms(of: paths)
        try Invariant.stability.require(
            after == before, "the terms of \(paths) rose from \(before) to \(after)")
    }

    private func leader(of path: String) async throws -> Machine {
        let name: String? = try await admin.require("GET \(path)/leader").json["name"]?.string
        guard let machine = cluster.members.first(where: { $0.name == name }) else {
            throw Invariant.response.violation("the leader of '\(path)' is no member")
        }
        return machine
    }

    private func disturbConnections(_ kind: Kind) async throws {
        let paths: [String] = ["", Self.busyPath, Self.idlePath]
        let before: [Int64] = try await terms(of: paths)
        let workloads: [LatencyWorkload] = startClients(at: cluster.members)
        let maxAge: Instant.TimeAmount = scheduler.plan.logUniform(.milliseconds(300), .seconds(5))
        let end: Instant = scheduler.now + Self.faultTime
        proxy.keepsConnections = kind != .closing
        proxy.errorsPerMillion = kind == .badGateway ? Self.errorsPerMillion : 0
        while scheduler.now < end {
            let pause: Instant.TimeAmount =
                kind == .aging ? .milliseconds(50) : scheduler.plan.duration(.seconds(3), .seconds(8))
            try await scheduler.sleep(for: pause)
            switch kind {
            case .aging:
                for old in proxy.connections where scheduler.now - old.openedAt > maxAge { old.close() }
            case .reloading: for connection in proxy.connections { connection.close() }
            case .freezing, .freezingPool: freeze()
            default: break
            }
        }
        proxy.errorsPerMillion = 0
        try await finish(workloads, after: Self.replacementTime)
        try await requireTerms(before, of: paths)
    }

    /// Freezes the open connections to one node or to all, in one direction or in both.
    private func freeze() {
        let nodes: [Machine] = scheduler.pickForPlan([
            cluster.members, [scheduler.pickForPlan(cluster.voters)],
        ])
        let directions: (Bool, Bool) = scheduler.pickForPlan([(true, true), (true, false), (false, true)])
        scheduler.trace("fault: the connections to \(nodes.map(\.name)) freeze: \(directions)")
        for connection in proxy.connections where nodes.contains(where: { $0 === connection.node }) {
            let old: (toNode: Bool, fromNode: Bool) = connection.isFrozen
            connection.isFrozen = (old.toNode || directions.0, old.fromNode || directions.1)
        }
    }

    /// The proxy accepts connections for the dead node, and responds with 502.
    private func killLeader() async throws {
        proxy.keepsConnections = scheduler.plan.coinFlip()
        let path: String = scheduler.pickForPlan(["", Self.busyPath])
        let victim: Machine = try await leader(of: path)
        let others: [Machine] = cluster.members.filter { $0 !== victim }
        let workloads: [LatencyWorkload] = startClients(at: others)
        try await scheduler.sleep(for: scheduler.plan.duration(.seconds(2), .seconds(4)))
        let killedAt: Instant = scheduler.now
        cluster.kill(victim)
        try await admin.retry(Request("PUT \(path)/kv/after", "value"), to: others[0], until: \.isSuccess)
        let elapsed: Instant.TimeAmount = scheduler.now - killedAt
        try Invariant.availability.require(
            elapsed <= Self.failoverTime, "the failover of '\(path)' took \(elapsed.milliseconds) ms")
        try await finish(workloads, after: Self.replacementTime)
        try cluster.start(victim)
    }

    private func impairLeader(_ kind: Kind) async throws {
        let path: String = scheduler.pickForPlan(["", Self.busyPath])
        let victim: Machine = try await leader(of: path)
        // The second follower has no client, and would notice nothing by itself.
        let others: [Machine] = cluster.members.filter { $0 !== victim }
        let workloads: [LatencyWorkload] = startClients(at: [others[0], others[others.count - 1]])
        try await scheduler.sleep(for: scheduler.plan.duration(.seconds(2), .seconds(4)))
        if kind == .blockedPort {
            proxy.blocked = victim
        } else {
            proxy.losesLargePackets = scheduler.pickForPlan([(victim, victim), (victim, nil), (nil, victim)])
        }
        try await scheduler.sleep(for: Self.handOverTime)
        admin.node = others[0]
        let current: Machine = try await leader(of: path)
        try Invariant.availability.require(current !== victim, "\(victim.name) still leads '\(path)'")
        let before: [Int64] = try await terms(of: ["", Self.busyPath])
        try await finish(workloads, after: .zero)
        try await requireTerms(before, of: ["", Self.busyPath])
        (proxy.blocked, proxy.losesLargePackets) = (nil, (nil, nil))
    }
}
