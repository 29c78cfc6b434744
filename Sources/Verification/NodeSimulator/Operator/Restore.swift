import Platform
import Primitives
import Simulator

/// Stops the cluster, and restores a new one from its scheduled backups.
struct Restore {
    private let cluster: Cluster
    private let procedures: Procedures

    init(_ cluster: Cluster, procedures: Procedures) {
        self.cluster = cluster
        self.procedures = procedures
    }

    /// The new cluster must have every write that the old one acknowledged.
    func check(_ journal: JournalWorkload, mayNameFiles: Bool = true) async throws {
        cluster.scheduler.statistics.count("restore")
        try await journal.appendToAll()
        // When nodes stop one by one, each new leader copies what the last one left.
        if cluster.scheduler.random.coinFlip() { try await cluster.stop(together: cluster.members) }
        for machine in cluster.members { try await cluster.stop(machine) }
        try await cluster.scheduler.sleep(for: .seconds(1))
        let arguments: [String] =
            cluster.scheduler.plan.coinFlip() || !mayNameFiles
            ? ["restore", Cluster.backupDirectory] : try fileArguments()
        cluster.name = "restored"
        cluster.members = cluster.voters
        for machine in cluster.members {
            machine.dataDirectory = machine.disk.name + "/restored"
            let failure: String? = try await cluster.run(
                arguments + cluster.identity(of: machine), on: machine)
            try Invariant.backup.require(failure == nil, failure ?? "")
        }
        // A restore that has reported its success must be durable.
        try PowerFailure(cluster).cutPower(of: cluster.members)
        for machine in cluster.members { try cluster.start(machine) }
        for machine in cluster.members { try await procedures.awaitReady(machine) }
        try await journal.requireAllEntries(.backup)
    }

    /// Names the newest file of each namespace.
    private func fileArguments() throws -> [String] {
        var arguments: [String] = [
            "restore", try newestBackup(in: Cluster.backupDirectory), "--at", cluster.wallTime.rfc3339,
            "--assume-idle",
        ]
        for name in try list(Cluster.backupDirectory) where name == "ns-orders" || name.hasPrefix("ns-carts")
        {
            let file: String = try newestBackup(in: "\(Cluster.backupDirectory)/\(name)")
            arguments += ["--namespace", "\(name.dropFirst("ns-".count))=\(file)"]
        }
        return arguments
    }

    private func list(_ directory: String) throws -> [String] {
        try Files.list("\(cluster.network.directory)/\(directory)").sorted()
    }

    private func newestBackup(in directory: String) throws -> String {
        guard let name = try list(directory).last(where: { $0.hasSuffix(".parley") }) else {
            throw Invariant.backup.violation("\(directory) has no full backup")
        }
        return "\(directory)/\(name)"
    }
}
