import CSimulation
import JSON
import Primitives
import Simulator

/// Leads a healthy, idle cluster into the situations of placement that random faults rarely reach.
struct PlacementScenarios {
    enum Kind: String, CaseIterable {
        case settling, interruptedMove, lostGroup, frozenLeader
    }

    private static let namespace: String = "annex"
    private static let path: String = "/ns/\(namespace)"
    private static let key: String = "\(path)/kv/key"
    private static let deletion: Request = Request("DELETE \(path)?confirm=\(namespace)")
    /// Too few disk calls for a new replica to catch up.
    private static let maxOpeningCalls: Int = 4
    private static let slowLogLatency: Instant.TimeAmount = .milliseconds(300)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(100)
    /// Longer than the planner ignores a new node, and than a restarted node waits for the catalogue.
    private static let observationTime: Instant.TimeAmount = .seconds(5)
    /// A group becomes quiescent after 5 s.
    private static let idleTime: Instant.TimeAmount = .seconds(7)
    /// Allows several elections, but not the timeout of a quiescent follower.
    private static let failoverTimeout: Instant.TimeAmount = .seconds(6)

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let admin: Client

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
        admin = Client(cluster, token: cluster.adminToken)
    }

    func perform(_ kind: Kind) async throws {
        scheduler.statistics.count(kind.rawValue)
        scheduler.trace("operator: \(kind)")
        let machine: Machine = scheduler.pickForPlan(cluster.members)
        let others: [Machine] = cluster.members.filter { $0 !== machine }
        switch kind {
        case .settling:
            // With the two other groups alone, the replicas are always even.
            try await admin.require("PUT \(Self.path)")
            try await requireSettling()
        case .interruptedMove: try await interruptMove(from: scheduler.pickForPlan(others), to: machine)
        case .lostGroup: try await loseGroup(on: scheduler.pickForPlan([[machine], others]))
        case .frozenLeader: try await freezeLeader(among: others)
        }
        try await admin.retry(Self.deletion)
    }

    /// A node that missed the deletion of a namespace must not serve it, even if it can't reach the leader.
    func deleteWhileNodeIsDown() async throws {
        let machine: Machine = scheduler.pickForPlan(cluster.voters)
        try await create(on: scheduler.pickForPlan([[machine], cluster.voters]))
        try await cluster.stop(machine)
        try await admin.retry(Self.deletion) {
            $0.isSuccess || $0.status == 404 || $0.json["detail"]?.string?.contains("is pending") == true
        }
        let leader: String? = try await admin.require("GET /leader").json["name"]?.string
        machine.unreachable = Set(cluster.voters.filter { $0.name == leader }.map(\.number))
        try cluster.start(machine)
        let request: Request = Request("GET \(Self.key)?consistency=stale&timeout=1s")
        let end: Instant = scheduler.now + Self.observationTime
        while scheduler.now < end {
            let read: Response = try await admin.send(request, to: machine)
            try Invariant.deletion.require(!read.isSuccess, "a deleted namespace responds with \(read)")
            try await scheduler.sleep(for: Self.pollInterval)
        }
        machine.unreachable = []
        try await admin.retry(request, to: machine) { $0.code == "namespace_not_found" }
    }

    /// Creates the namespace with one key, and returns the prefix of its replicas' directories.
    @discardableResult private func create(on machines: [Machine]) async throws -> String {
        try await admin.require("PUT \(Self.path)", #"{"nodes":\#(machines.map(\.name))}"#)
        try await admin.retry(Request("PUT \(Self.key)", "value"), until: \.isSuccess)
        return "\(try await awaitReady().json["group"]?.integer ?? 0)-"
    }

    @discardableResult private func awaitReady() async throws -> Response {
        try await admin.retry(Request("GET \(Self.path)")) { $0.json["state"]?.string == "ready" }
    }

    /// Every move must finish or be cancelled, and no further one may follow.
    func requireSettling() async throws {
        func zoneCount(_ names: Set<String>) -> Int {
            Set(cluster.network.machines.filter { names.contains($0.name) }.map(cluster.zone)).count
        }
        let deadline: Instant = cluster.recoveryDeadline(since: scheduler.now)
        var movedAt: Instant = scheduler.now
        while scheduler.now < movedAt + Self.observationTime {
            let response: Response = try await admin.require("GET /placement")
            for move in response.json["moves"]?.elements ?? [] {
                movedAt = scheduler.now
                guard move["reason"]?.string == "balance" else { continue }
                let all: Set<String> = Set(["nodes", "joining", "leaving"].flatMap(move.strings))
                let before: Int = zoneCount(all.subtracting(move.strings("joining")))
                let after: Int = zoneCount(all.subtracting(move.strings("leaving")))
                try Invariant.placement.require(after >= before, "balancing leaves a group in fewer zones")
            }
            try Invariant.placement.require(movedAt < deadline, "the moves do not end: \(response)")
            try await scheduler.sleep(for: Self.pollInterval)
        }
    }

    /// The target of an only replica loses power, and returns with a catalogue that may lack the move.
    private func interruptMove(from source: Machine, to target: Machine) async throws {
        let prefix: String = try await create(on: [source])
        func hasReplica(_ machine: Machine) -> Bool {
            cluster.replicas(on: machine).contains { $0.hasPrefix(prefix) }
        }
        scheduler.spawn {
            try await Client(cluster, token: cluster.adminToken).retry(
                Request("PATCH \(Self.path)", #"{"nodes":\#([target.name])}"#), to: source)
        }
        target.rootLogLatency = Self.slowLogLatency
        var isDirectorySynced: Bool = false
        try await cluster.interrupt(target, afterUpTo: Self.maxOpeningCalls) { request in
            if isDirectorySynced { return true }
            isDirectorySynced =
                request.call == simulation_end_sync && hasReplica(target)
                && target.disk.name(of: request.inode, in: target.dataDirectory) == "groups"
            return false
        }
        target.rootLogLatency = nil
        try PowerFailure(cluster).cutPower(of: [target])
        let holders: [Machine] = [source, target].filter(hasReplica)
        target.unreachable = Set(cluster.members.map(\.number))
        try cluster.start(target)
        try await scheduler.sleep(for: Self.observationTime)
        for machine in holders {
            try Invariant.placement.require(
                hasReplica(machine), "\(machine.name) deletes its replica during a move to \(target.name)")
        }
        target.unreachable = []
        try await awaitReady()
        try await admin.require("GET \(Self.key)")
    }

    /// A group that has lost all of its directories must not start again as an empty one.
    private func loseGroup(on machines: [Machine]) async throws {
        let prefix: String = try await create(on: machines)
        for machine in machines { cluster.kill(machine) }
        for machine in machines {
            for name in cluster.replicas(on: machine) where name.hasPrefix(prefix) {
                try machine.disk.remove("\(machine.dataDirectory)/groups/\(name)")
            }
            try cluster.start(machine)
        }
        try await scheduler.sleep(for: Self.observationTime)
        let read: Response = try await admin.send(Request("GET \(Self.key)?timeout=1s"), to: machines[0])
        try Invariant.placement.require(read.isTransient, "a group without data responds with \(read)")
    }

    /// A request must wake the followers of a quiescent leader that has stopped without closing a connection.
    private func freezeLeader(among machines: [Machine]) async throws {
        try await create(on: machines)
        let name: String? = try await admin.require("GET \(Self.path)/leader").json["name"]?.string
        try await scheduler.sleep(for: Self.idleTime)
        let deadline: Instant = scheduler.now + Self.failoverTimeout
        machines.first { $0.name == name }?.pausedUntil = deadline
        let follower: Machine = scheduler.pick(machines.filter { $0.name != name })
        try await admin.retry(Request("PUT \(Self.key)?timeout=1s", "new"), to: follower, until: \.isSuccess)
        try Invariant.placement.require(scheduler.now < deadline, "a group waits for its frozen leader")
        try await scheduler.sleep(for: deadline - scheduler.now)
    }
}
