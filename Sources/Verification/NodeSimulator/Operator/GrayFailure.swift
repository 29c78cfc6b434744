import JSON
import Primitives
import Simulator

/// Makes one node or link work only in part, and requires that the other nodes keep serving.
struct GrayFailure {
    enum Kind: String, CaseIterable {
        case hungDisk, slowDisk, starvedProcess, flappingProcess, cutLink, oneWayCut
    }

    /// The fault may begin at any time between two renewals.
    private static let minWarmUp: Instant.TimeAmount = .seconds(2)
    private static let maxWarmUp: Instant.TimeAmount = .seconds(6)
    private static let failureDetection: Instant.TimeAmount = .seconds(5)
    private static let slownessDetection: Instant.TimeAmount = .seconds(15)
    /// Longer than the TTL of the locks.
    private static let checkedTime: Instant.TimeAmount = .seconds(11)
    /// A sync takes at least half of this, so it outlasts the fault.
    static let hungLatency: Instant.TimeAmount = .seconds(40)
    static let slowLatency: Instant.TimeAmount = .milliseconds(500)
    private static let starvation: (pause: Int, period: Int) = (300, 350)
    private static let flapping: (pause: Int, period: Int) = (7_000, 9_000)
    private static let maxClients: Int = 5

    let cluster: Cluster
    let admin: Client
    let path: String
    let replicas: [Machine]

    private var scheduler: Scheduler { cluster.scheduler }

    func inject(_ kind: Kind) async throws {
        let isCut: Bool = kind == .cutLink || kind == .oneWayCut
        let isSlow: Bool = kind == .slowDisk || kind == .starvedProcess
        let target: String = scheduler.pickForPlan([path, path, ""])
        let leader: Machine = try await leader(of: target)
        let followers: [Machine] = (target == path ? replicas : cluster.voters).filter { $0 !== leader }
        let other: Machine = isCut ? scheduler.pickForPlan(cluster.members.filter { $0 !== leader }) : leader
        let victim: Machine = scheduler.plan.coinFlip() ? other : scheduler.pickForPlan(followers)
        let healthy: [Machine] = cluster.members.filter { $0 !== victim }.suffix(Self.maxClients)
        // A running node relays the requests of a namespace, but not those of `default`.
        let isRunning: Bool = kind != .starvedProcess && kind != .flappingProcess
        let workloads: [AvailabilityWorkload] = [
            AvailabilityWorkload(cluster, path: path, at: isRunning ? healthy + [victim] : healthy),
            AvailabilityWorkload(cluster, path: "", at: healthy.filter { !isCut || $0 !== leader }.suffix(2)),
        ]
        for workload in workloads { workload.start() }
        try await scheduler.sleep(for: scheduler.plan.duration(Self.minWarmUp, Self.maxWarmUp))

        scheduler.trace("fault: \(kind) on \(victim.name); \(leader.name) leads '\(target)'")
        let detection: Instant.TimeAmount = isSlow ? Self.slownessDetection : Self.failureDetection
        let latency: Instant.TimeAmount = victim.syncLatency
        for workload in workloads { workload.requireService(after: detection) }
        try await sustain(
            kind, on: victim, leader: leader, until: scheduler.now + detection + Self.checkedTime)
        for workload in workloads { workload.requestStop() }
        if !isCut {
            admin.node = healthy[0]
            let current: Machine = try await self.leader(of: target)
            try Invariant.availability.require(current !== victim, "\(victim.name) still leads '\(target)'")
        }
        scheduler.trace("fault: ended")
        for machine in [victim, leader] { machine.unheard = [] }
        victim.unreachable = []
        victim.syncLatency = latency
        for workload in workloads { try await workload.finish() }
    }

    private func leader(of path: String) async throws -> Machine {
        let name: String? = try await admin.require("GET \(path)/leader").json["name"]?.string
        guard let machine = cluster.members.first(where: { $0.name == name }) else {
            throw Invariant.response.violation("the leader of '\(path)' is no member")
        }
        return machine
    }

    private func sustain(_ kind: Kind, on victim: Machine, leader: Machine, until end: Instant) async throws {
        switch kind {
        case .hungDisk: victim.syncLatency = Self.hungLatency
        case .slowDisk: victim.syncLatency = Self.slowLatency
        case .cutLink: victim.unreachable = [leader.number]
        case .oneWayCut:
            if scheduler.plan.coinFlip() {
                victim.unheard = [leader.number]
            } else {
                leader.unheard = [victim.number]
            }
        case .starvedProcess, .flappingProcess:
            let cycle: (pause: Int, period: Int) = kind == .starvedProcess ? Self.starvation : Self.flapping
            while scheduler.now < end {
                victim.pausedUntil = scheduler.now + .milliseconds(cycle.pause)
                try await scheduler.sleep(for: .milliseconds(cycle.period))
            }
        }
        try await scheduler.sleep(for: max(.zero, end - scheduler.now))
    }
}
