import CSimulation
import JSON
import Primitives
import Simulator

/// Restores a backup twice, and forgets one machine the second time. Both logs then have the same indexes and
/// terms, so only the identities of the histories keep them apart.
struct RepeatedRestore {
    private struct Status: Equatable {
        let history: String?
        let commitIndex: Int64?
    }

    private static let archive: String = "repeated"
    /// A vote, the leader's first entry, the identity and its commit each take at most one sync of the log.
    private static let maxSyncs: Int = 4
    private static let observationTime: Instant.TimeAmount = .seconds(3)

    private let cluster: Cluster
    private let scheduler: Scheduler
    private let admin: Client

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
        admin = Client(cluster, token: cluster.adminToken)
    }

    func perform() async throws {
        scheduler.statistics.count("repeatedRestore")
        try await cluster.runUntilSuccess(["backup", Self.archive])
        var revision: Int64 = try await write("original", after: 0)
        for machine in cluster.members { try await cluster.stop(machine) }
        cluster.name = "repeated"
        cluster.members = cluster.voters
        let forgotten: Machine = scheduler.pickForPlan(cluster.members)
        let others: [Machine] = cluster.members.filter { $0 !== forgotten }

        try await restore(cluster.members, into: "first")
        if scheduler.plan.coinFlip() {
            revision = try await write("first", after: revision)
        } else {
            // The log may then have the identity, but no record that it is committed.
            _ = try await status(of: forgotten)
            try await cluster.interrupt(forgotten, afterUpTo: Self.maxSyncs) {
                $0.call == simulation_end_sync && forgotten.isRootLog($0.inode)
            }
        }
        for machine in cluster.members { cluster.kill(machine) }

        try await restore(others, into: "second")
        _ = try await write("second", after: revision)
        try await admin.retry(Request("GET /kv/history"), to: others[0], until: \.isSuccess)
        let current: Status = try await status(of: others[0])
        forgotten.unreachable = Set(others.map(\.number))
        try cluster.start(forgotten)
        let before: Status = try await status(of: forgotten)
        forgotten.unreachable = []
        try await scheduler.sleep(for: Self.observationTime)
        let read: Response = try await admin.send(Request("GET /kv/history?timeout=1s"), to: forgotten)
        let after: Status = try await status(of: forgotten)
        // A node that has no identity yet may join the second history.
        if before.history == nil, after.history == current.history { return }
        try Invariant.history.require(
            after == before, "\(forgotten.name) follows a leader of another history")
        try Invariant.history.require(read.isTransient, "a node of another history responds with \(read)")
    }

    /// Returns the revision, which must exceed those that the backup does not know of.
    private func write(_ value: String, after previous: Int64) async throws -> Int64 {
        let revision: Int64 = try await admin.require("PUT /kv/history", value).json["revision"]?.integer ?? 0
        try Invariant.restore.require(revision > previous, "revision \(revision) follows \(previous)")
        return revision
    }

    private func status(of machine: Machine) async throws -> Status {
        let json: JSONValue = try await admin.retry(Request("GET /cluster"), to: machine, until: \.isSuccess)
            .json
        return Status(history: json["history"]?.string, commitIndex: json["commit_index"]?.integer)
    }

    private func restore(_ machines: [Machine], into directory: String) async throws {
        for machine in machines {
            machine.dataDirectory = "\(machine.disk.name)/\(directory)"
            let failure: String? = try await cluster.run(
                ["restore", Self.archive] + cluster.identity(of: machine), on: machine)
            try Invariant.backup.require(failure == nil, failure ?? "")
        }
        try PowerFailure(cluster).cutPower(of: machines)
        for machine in machines { try cluster.start(machine) }
    }
}
