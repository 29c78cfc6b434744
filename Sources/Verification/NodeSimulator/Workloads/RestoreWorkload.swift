import JSON
import Primitives
import Simulator

/// Restores a namespace to an earlier state again and again, in the running cluster.
final class RestoreWorkload: Workload {
    static let namespace: String = "ledger"

    /// More than the error of the nodes' clocks.
    private static let clockMargin: Instant.TimeAmount = .milliseconds(200)
    private static let maxPause: Instant.TimeAmount = .seconds(8)
    private static let archive: String = "ledger-archive"
    private static let deletion: Request = Request("DELETE /ns/\(namespace)?confirm=\(namespace)")

    private var kept: Set<String> = []
    /// A deletion that has timed out may take effect at any later time, so the name is given up.
    private var hasUnknownOutcome: Bool = false

    override func start() {
        let admin: Client = Client(cluster, token: cluster.adminToken)
        let history: NamespaceHistory = NamespaceHistory(Self.namespace, in: cluster)
        let shards: Int = scheduler.plan.number(in: 1...2)
        spawn { [self] _ in
            try await change(Request("PUT /ns/\(Self.namespace)", #"{"shards":\#(shards)}"#), with: admin)
            while !isStopping, !hasUnknownOutcome {
                try await cycle(history, admin: admin)
                try await scheduler.sleep(upTo: Self.maxPause)
            }
            try await change(Self.deletion, with: admin)
        }
    }

    private func change(_ request: Request, with admin: Client) async throws {
        try await admin.retry(request) { response in
            if response.status == 0 || response.code == "outcome_unknown" { hasUnknownOutcome = true }
            return response.isSuccess || response.status == 404
        }
    }

    private func cycle(_ history: NamespaceHistory, admin: Client) async throws {
        for _ in 0..<scheduler.random.number(in: 1...3) { kept.insert(try await history.append()) }
        var arguments: [String] = ["ns", "restore", Self.namespace, "--confirm", Self.namespace]
        if cluster.takesBackups {
            try await scheduler.sleep(for: Self.clockMargin)
            arguments += ["--at", cluster.wallTime.rfc3339]
            try await scheduler.sleep(for: Self.clockMargin)
            if scheduler.random.coinFlip() { arguments += ["--from", Cluster.backupDirectory] }
        } else {
            try await cluster.runUntilSuccess(["backup", Self.archive])
            arguments += ["--from", Self.archive]
        }
        let dropped: String = try await history.append()
        if scheduler.random.coinFlip() { try await change(Self.deletion, with: admin) }
        guard !hasUnknownOutcome else { return }
        // The nodes would finish a restore from their own location even after the next one.
        if arguments.contains("--from"), scheduler.random.coinFlip() {
            _ = try await cluster.run(arguments, killedAfter: scheduler.random.duration(.zero, .seconds(1)))
        }
        try await cluster.runUntilSuccess(arguments)
        scheduler.statistics.count("onlineRestore")
        try await history.requireRestored(kept, without: [dropped])
    }
}
