import CSimulation
import JSON
import Primitives
import Simulator

/// Cuts the power of one machine or of all, in the middle of a node's disk operation.
final class PowerFailure {
    /// The work that the failure interrupts, besides a client's writes.
    private enum Activity: CaseIterable {
        case writes, checkpoint, move
    }

    private static let maxDowntime: Instant.TimeAmount = .seconds(3)
    private static let maxCalls: Int = 8
    /// A starting node opens the directories of all its replicas.
    private static let maxStartupCalls: Int = 60
    private static let directoryCalls: [simulation_call] = [
        simulation_create, simulation_rename, simulation_remove,
    ]
    private static let firstSyncLatency: Instant.TimeAmount = .milliseconds(1)
    private static let writeInterval: Instant.TimeAmount = .milliseconds(100)
    /// Spans many sectors, so that its write can be torn.
    private static let value: String = String(repeating: "x", count: 8_000)

    private let cluster: Cluster
    private let scheduler: Scheduler
    private var hasFailed: Bool = false
    /// The paths of the acknowledged keys.
    private var written: [String] = []

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
    }

    func inject() async throws {
        let victim: Machine = scheduler.pickForPlan(cluster.members)
        let machines: [Machine] = scheduler.pickForPlan([[victim], cluster.members])
        let activity: Activity = scheduler.pickForPlan(Activity.allCases)
        scheduler.statistics.count(machines.count == 1 ? "powerFailure" : "blackout")
        for machine in machines { machine.disk.ignoresFileSyncs = cluster.programs.ignoresSyncs }
        let client: Client = Client(cluster, token: cluster.appToken)
        for namespace in Cluster.namespaces { try await write(to: namespace, with: client) }
        scheduler.spawn { [self] in
            while !hasFailed {
                try await write(to: scheduler.pick(Cluster.namespaces), with: client)
                try await scheduler.sleep(upTo: Self.writeInterval)
            }
        }
        scheduler.spawn { [self] in try await begin(activity, on: victim) }

        cluster.healedAt = .never
        cluster.reconnectedAt = .never
        var largeWriteInode: UInt64?
        try await cluster.interrupt(victim, afterUpTo: Self.maxCalls) { request in
            guard activity == .writes else { return Self.directoryCalls.contains(request.call) }
            if request.count >= Self.value.utf8.count { largeWriteInode = request.inode }
            guard request.call == simulation_end_sync, request.inode == largeWriteInode else { return false }
            largeWriteInode = nil
            return true
        }
        hasFailed = true
        // With instant syncs, the node would finish its startup before it can be interrupted again.
        let latency: Instant.TimeAmount = exchange(&victim.syncLatency, with: Self.firstSyncLatency)
        try await powerCycle(machines)
        victim.syncLatency = latency
        if scheduler.plan.coinFlip() {
            try await cluster.interrupt(victim, afterUpTo: Self.maxStartupCalls) { _ in true }
            try await powerCycle([victim])
        }
        cluster.healedAt = scheduler.now
        cluster.reconnectedAt = scheduler.now

        let reader: Client = Client(cluster, token: cluster.appToken)
        for path in written {
            let read: Response = try await reader.retry(Request("GET \(path)"), to: victim)
            try Invariant.durable.require(read.isSuccess, "after a power failure, \(path) gets \(read)")
        }
    }

    /// Kills the nodes, and discards some or all of their unsynced changes.
    func cutPower(of machines: [Machine]) throws {
        let survivalRate: Int = scheduler.pickForPlan(LossModel.survivalRates)
        for machine in machines {
            scheduler.trace("fault: \(machine.name) loses power")
            cluster.kill(machine)
            var model: LossModel = LossModel(survivalRate: survivalRate, seed: scheduler.random.next())
            try machine.disk.losePower(with: &model)
            for (kind, path) in model.losses {
                let line: String = "fault: \(kind) of \(path.dropFirst(cluster.network.directory.count + 1))"
                scheduler.statistics.count(kind.rawValue)
                scheduler.hash.add(Array(line.utf8))
                scheduler.trace(line)
            }
        }
    }

    private func write(to namespace: String, with client: Client) async throws {
        let path: String = "\(namespace)/kv/power/\(written.count)"
        let response: Response = try await client.retry(Request("PUT \(path)", Self.value)) {
            hasFailed || $0.isSuccess
        }
        if response.isSuccess { written.append(path) }
    }

    private func begin(_ activity: Activity, on victim: Machine) async throws {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        switch activity {
        case .writes: return
        case .checkpoint:
            while !hasFailed {
                try await admin.send(Request("POST /snapshots"), to: victim)
                try await scheduler.sleep(upTo: Self.writeInterval)
            }
        case .move:
            // The victim either gets a replica or deletes one.
            let hosts: [String] = try await admin.require("GET /ns/orders").json.strings("nodes")
            let omitted: String? = hosts.contains(victim.name) ? victim.name : hosts.first
            let nodes: [String] = cluster.members.map(\.name).filter { $0 != omitted }
            try await admin.send(Request("PATCH /ns/orders", #"{"nodes":\#(nodes)}"#))
        }
    }

    private func powerCycle(_ machines: [Machine]) async throws {
        // Unlike after a crash, no kernel closes the peers' connections.
        for machine in machines { machine.unreachable = Set(cluster.members.map(\.number)) }
        try cutPower(of: machines)
        try await scheduler.sleep(for: scheduler.plan.duration(.zero, Self.maxDowntime))
        for machine in machines {
            machine.unreachable = []
            try cluster.start(machine)
        }
    }
}
