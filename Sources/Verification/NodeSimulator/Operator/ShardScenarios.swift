import JSON
import Primitives
import Simulator

/// Injects faults while the shards of one namespace move, and then restores it to a time during the moves.
struct ShardScenarios {
    private static let faults: [Faults.Kind] = [.crash, .crash, .outage, .pause, .isolation, .brokenLink]
    /// About as long as a move takes.
    private static let maxFaultDelay: Instant.TimeAmount = .milliseconds(200)
    /// Enough for the first full backups, before which no time can be restored.
    private static let backupTime: Instant.TimeAmount = .seconds(2)
    private static let archive: String = "unpacked"
    private static let copy: String = "replay"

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

    func perform(_ kind: ShardMoveWorkload.Kind) async throws {
        scheduler.statistics.count(kind.rawValue)
        let name: String = kind == .division ? scheduler.pickForPlan(["orders", "carts"]) : "carts"
        let path: String = "/ns/\(name)"
        cluster.loadedNamespaces = [path]
        let start: String = kind == .packing ? try await unpack(name) : WatchWorkload.firstRevision
        if cluster.takesBackups { try await scheduler.sleep(for: Self.backupTime) }

        let journal: JournalWorkload = JournalWorkload(cluster)
        let moves: ShardMoveWorkload = ShardMoveWorkload(cluster, kind, path: path, journal: journal)
        let optional: [Workload] = [
            WatchWorkload(cluster, journal: journal, from: start), LockWorkload(cluster),
            RegisterWorkload(cluster), RevocationWorkload(cluster), CounterWorkload(cluster),
        ]
        let workloads: [Workload] = [journal, moves] + optional.filter { _ in scheduler.plan.coinFlip() }
        for workload in workloads { workload.start() }
        for _ in 0..<2 {
            try await moves.awaitChange(within: .seconds(6))
            try await scheduler.sleep(upTo: Self.maxFaultDelay)
            if scheduler.plan.below(4) == 0 {
                try await PowerFailure(cluster).inject()
            } else {
                try await Faults(cluster).injectOne(of: Self.faults)
            }
        }
        for workload in workloads.reversed() { workload.requestStop() }
        for workload in workloads { try await workload.finish() }
        try await PlacementScenarios(cluster).requireSettling()
        try await procedures.awaitHealth()
        try await journal.requireAllEntries(.durable)
        if cluster.takesBackups {
            let burst: BurstWorkload = BurstWorkload(cluster, path: path)
            burst.start()
            try await burst.finish()
            try await restoreCopy(of: name, with: moves.writes)
            // After a division or a restore, a directory has the files of several histories.
            try await Restore(cluster, procedures: procedures).check(journal, mayNameFiles: kind == .pinning)
        }
        for machine in cluster.members { try await cluster.stop(machine) }
    }

    /// Gives each shard a group of its own until placement resumes. Returns where a watch can begin.
    private func unpack(_ name: String) async throws -> String {
        try await admin.require("PATCH /placement", #"{"paused":true}"#)
        try await cluster.runUntilSuccess(["backup", Self.archive])
        try await cluster.runUntilSuccess(["ns", "restore", name, "--from", Self.archive, "--confirm", name])
        try await procedures.awaitHealth()
        return try await admin.require("GET /ns/\(name)/kv?count").json["position"]?.string ?? ""
    }

    /// Most writes are close to a move, and so is the time. Compares the copy before and after its packing.
    private func restoreCopy(of name: String, with writes: [ShardMoveWorkload.Write]) async throws {
        guard !writes.isEmpty else { return }
        let time: Instant = scheduler.pick(writes).sentAt
        let margin: Instant.TimeAmount = Cluster.maxClockError * 2
        let required: Set<String> = Set(
            writes.filter { $0.acknowledgedAt <= time && time - $0.acknowledgedAt > margin }.map(\.key))
        let allowed: Set<String> = Set(writes.filter { $0.sentAt <= time + margin }.map(\.key))
        let at: String = cluster.wallTime(at: time).rfc3339
        try await cluster.runUntilSuccess(["ns", "restore", name, "--at", at, "--as", Self.copy])
        scheduler.statistics.count("restoredCopy")

        let path: String = "/ns/\(Self.copy)"
        func compare() async throws {
            let stored: Set<String> = try await admin.require(
                "GET \(path)/kv?prefix=\(ShardMoveWorkload.prefix)&limit=10000"
            ).values
            try Invariant.restore.require(
                required.isSubset(of: stored),
                "\(name) at \(at) lacks \(required.subtracting(stored).sorted())")
            try Invariant.restore.require(
                stored.isSubset(of: allowed), "\(name) at \(at) has \(stored.subtracting(allowed).sorted())")
        }
        try await compare()
        try await admin.awaitPacking(of: path)
        try await compare()
        // The copy's shards may have moved before their first backups.
        try await cluster.runUntilSuccess(["backup", "verify", Cluster.backupDirectory])
        try await admin.retry(Request("DELETE \(path)?confirm=\(Self.copy)"))
    }
}
