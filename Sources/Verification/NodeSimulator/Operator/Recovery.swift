import JSON
import Primitives
import Simulator

/// Kills most replicas of a namespace, recovers it from the last one, and lets the others return.
struct Recovery {
    private static let namespace: String = "vault"
    private static let probes: Int = 10

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let admin: Client

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
        admin = Client(cluster, token: cluster.adminToken)
    }

    func perform() async throws {
        let survivor: Machine = scheduler.pickForPlan(cluster.voters)
        // The root group keeps its quorum without one voter and the host.
        let lost: [Machine] = [
            scheduler.pickForPlan(cluster.voters.filter { $0 !== survivor }),
            cluster.members[cluster.members.count - 1],
        ]
        let path: String = "/ns/\(Self.namespace)"
        try await admin.retry(
            Request("PUT \(path)", #"{"nodes":\#(([survivor] + lost).map(\.name))}"#), until: \.isSuccess)
        let history: NamespaceHistory = NamespaceHistory(Self.namespace, in: cluster)
        let kept: String = try await history.append()
        // After this read, the survivor has the key.
        try await admin.retry(Request("GET \(path)/kv/\(kept)"), to: survivor, until: \.isSuccess)
        _ = try await history.append()

        cluster.healedAt = .never
        cluster.reconnectedAt = .never
        for machine in lost { cluster.kill(machine) }
        let arguments: [String] = ["ns", "recover", Self.namespace, "--confirm", Self.namespace]
        if scheduler.plan.coinFlip() {
            _ = try await cluster.run(arguments, killedAfter: scheduler.plan.duration(.zero, .seconds(1)))
            if scheduler.plan.coinFlip() {
                cluster.kill(survivor)
                try cluster.start(survivor)
            }
        }
        try await cluster.runUntilSuccess(arguments, until: scheduler.now + Cluster.recoveryTimeout)
        try await history.requireRestored([kept], without: [])
        let written: String = try await history.append()
        for machine in lost { try cluster.start(machine) }
        cluster.healedAt = scheduler.now
        cluster.reconnectedAt = scheduler.now

        for _ in 0..<Self.probes {
            let read: Response = try await admin.send(
                Request("GET \(path)/kv/\(written)"), to: scheduler.pick(lost))
            try Invariant.restore.require(
                read.isSuccess || read.isTransient, "an old replica responds with \(read)")
            try await scheduler.sleep(upTo: .milliseconds(300))
        }
        try await admin.retry(Request("GET \(path)")) {
            $0.json["state"]?.string == "ready" && $0.json["nodes"]?.elements?.count == lost.count + 1
        }
        try await admin.retry(Request("DELETE \(path)?confirm=\(Self.namespace)"))
    }
}
