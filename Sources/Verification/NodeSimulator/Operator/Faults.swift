import JSON
import Primitives
import Simulator

/// Injects a fault, and ends it after a while.
struct Faults {
    enum Kind: String, CaseIterable {
        case crash, outage, pause, isolation, brokenLink, slowDisk, fullDisk, fullTenant, rateLimit, clockStep
    }

    private static let maxDuration: Instant.TimeAmount = .seconds(24)
    /// How long a lock goes without renewal before and after an outage. Only the sum exceeds its TTL.
    private static let idleBeforeOutage: Instant.TimeAmount = .seconds(6)
    private static let idleAfterOutage: Instant.TimeAmount = .seconds(8)
    private static let smallDisk: Int = Cluster.memoryLimit + (8 << 20)
    private static let bulkValue: String = String(repeating: "x", count: 200_000)

    private let cluster: Cluster
    private let scheduler: Scheduler

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
    }

    func injectOne(of kinds: [Kind] = Kind.allCases) async throws {
        let kind: Kind = scheduler.pickForPlan(kinds)
        let victim: Machine = scheduler.pickForPlan(cluster.members)
        let others: [Machine] = cluster.members.filter { $0 !== victim }
        // An outage matters most when it outlasts the leases.
        let minDuration: Instant.TimeAmount = kind == .outage ? .seconds(5) : .milliseconds(500)
        let duration: Instant.TimeAmount = scheduler.plan.logUniform(minDuration, Self.maxDuration)
        scheduler.statistics.count(kind.rawValue)
        scheduler.trace("fault: \(kind) on \(victim.name) for \(duration.milliseconds) ms")
        switch kind {
        case .crash: try await crash([victim], for: duration, disconnects: false)
        case .outage: try await outage(of: scheduler.pickForPlan([others, cluster.members]), for: duration)
        case .pause:
            victim.pausedUntil = scheduler.now + duration
            try await last(duration)
        case .isolation, .brokenLink:
            victim.unreachable = Set(
                (kind == .isolation ? others : [scheduler.pickForPlan(others)]).map(\.number))
            try await last(duration)
            victim.unreachable = []
        case .slowDisk:
            let latency: Instant.TimeAmount = victim.syncLatency
            victim.syncLatency = scheduler.plan.logUniform(.milliseconds(20), .milliseconds(300))
            try await last(duration)
            victim.syncLatency = latency
        case .fullDisk:
            let capacity: Int = victim.diskCapacity
            victim.diskCapacity = victim.server?.diskBytes ?? 0
            try await last(duration)
            victim.diskCapacity = capacity
        case .clockStep:
            let step: Instant.TimeAmount = .seconds(scheduler.pickForPlan([-3_600, -30, 30]))
            victim.clockError = victim.clockError + step
            if scheduler.plan.coinFlip() {
                try await crash([victim], for: .milliseconds(500), disconnects: false)
            }
            try await last(duration)
            victim.clockError = victim.clockError - step
        case .fullTenant: try await fillTenant()
        case .rateLimit:
            let admin: Client = Client(cluster, token: cluster.adminToken)
            try await admin.require("PUT /auth/limits/app", #"{"requests_per_s":1}"#)
            try await last(duration)
            try await admin.retry(Request("DELETE /auth/limits/app"))
        }
        scheduler.trace("fault: ended")
    }

    private func last(_ duration: Instant.TimeAmount, disconnects: Bool = true) async throws {
        cluster.healedAt = .never
        if disconnects { cluster.reconnectedAt = .never }
        try await scheduler.sleep(for: duration)
        cluster.healedAt = scheduler.now
        if disconnects { cluster.reconnectedAt = scheduler.now }
    }

    private func crash(_ machines: [Machine], for duration: Instant.TimeAmount, disconnects: Bool)
        async throws
    {
        for machine in machines { cluster.kill(machine) }
        try await last(duration, disconnects: disconnects)
        for machine in machines { try cluster.start(machine) }
    }

    /// Half of the outages are spanned by a lock that only the grace period can keep.
    private func outage(of machines: [Machine], for duration: Instant.TimeAmount) async throws {
        let client: Client = Client(cluster, token: cluster.adminToken)
        let access: KeyAccess = KeyAccess(api: .native, namespace: "")
        guard scheduler.random.coinFlip(),
            let lock = try await RenewedLock.acquire("outage", with: client, through: access),
            scheduler.now < lock.requestedAt + Self.idleBeforeOutage
        else { return try await crash(machines, for: duration, disconnects: true) }
        try await scheduler.sleep(for: lock.requestedAt + Self.idleBeforeOutage - scheduler.now)
        try await crash(machines, for: duration, disconnects: true)
        try await scheduler.sleep(for: Self.idleAfterOutage)
        let response: Response = try await client.retry(lock.renewal)
        try Invariant.leaseKept.require(lock.isRenewed(by: response), "\(lock.renewal) gets \(response)")
        try await client.retry(lock.release)
    }

    /// Writes until memory or the disks are full. Deleting the data must give the space back.
    private func fillTenant() async throws {
        let client: Client = Client(cluster, token: cluster.adminToken)
        let namespace: String = scheduler.pickForPlan(Cluster.namespaces)
        let capacities: [Int] = cluster.members.map(\.diskCapacity)
        if scheduler.plan.coinFlip() {
            // A disk can't be smaller than its files, so it shrinks again after the nodes have freed space.
            for _ in 0..<2 {
                for machine in cluster.members {
                    machine.diskCapacity = max(Self.smallDisk, machine.server?.diskBytes ?? 0)
                }
                try await scheduler.sleep(for: .seconds(3))
            }
        }
        var rejections: Int = 0
        var count: Int = 0
        while rejections < cluster.members.count {
            let response: Response = try await client.retry(
                Request("PUT \(namespace)/kv/bulk/\(count)", Self.bulkValue)
            ) {
                !$0.isTransient || $0.code == "memory_full" || $0.code == "storage_full"
            }
            rejections = response.isSuccess ? 0 : rejections + 1
            if response.isSuccess { count += 1 }
            try await scheduler.sleep(upTo: .milliseconds(response.isSuccess ? 20 : 500))
            for machine in cluster.members {
                let used: Int = machine.server?.memoryBytes ?? 0
                try Invariant.budget.require(
                    used <= Cluster.memoryLimit, "\(machine.name) uses \(used) bytes of memory")
            }
        }
        try await client.require("DELETE \(namespace)/kv?prefix=bulk/")
        try await client.require("PUT \(namespace)/kv/bulk/again", Self.bulkValue)
        for (machine, capacity) in zip(cluster.members, capacities) { machine.diskCapacity = capacity }
    }
}
