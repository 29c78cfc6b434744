package import ArgumentParser
package import CLISupport
import JSON
import ParleyClient

/// The options and steps of `parley revert`, except for reading a backup, which needs a node's code.
package struct RevertOptions: ParsableArguments {
    /// Returns a backup's keys with the prefix, given the name of the namespace or shard, and whether the
    /// prefix spans several of the running cluster's shards.
    package typealias BackupReader = (_ namespace: String, _ spansShards: Bool) throws(CommandFailure) -> [(
        key: [UInt8], version: KeyVersion
    )]

    @Option(help: ArgumentHelp("Revert the keys with this prefix.", valueName: "text"))
    package var prefix: String?
    @Flag(help: "Revert all keys of the namespace.") var all: Bool = false
    @Option(
        help: ArgumentHelp(
            "The state to return to, such as 2026-11-22T10:00:00Z or 42. (default with --from: latest)",
            valueName: "time|revision"))
    package var to: String?
    @Flag(help: "Only list the changes.") var dryRun: Bool = false
    @Flag(help: "Apply the changes without asking.") var yes: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    package init() {}

    package func validate() throws {
        guard (prefix != nil) != all else { throw ValidationError("specify either --prefix or --all") }
    }

    package func liveGroups() throws(CommandFailure) -> LiveGroups {
        try LiveGroups(from: try connection.client())
    }

    /// Returns how a running namespace divides its keys; nil if the user may not see that.
    package func sharding(of namespace: String) -> (count: Int, depth: Int)? {
        guard var client = try? connection.client().with(namespace: nil),
            let json = try? client.sendChecked(ParleyRequest("GET", ParleyRequest.path("/ns", namespace)))
                .json()
        else { return nil }
        return (Int(clamping: json.number("shards") ?? 1), Int(clamping: json.number("depth") ?? 0))
    }

    /// Asks the nodes to back up a namespace now. Returns whether they have agreed.
    package func flushBackups(of namespace: String) -> Bool {
        guard let client = try? connection.client() else { return false }
        // Even in a dry run, `default` can only be restored under another name.
        let target: String = namespace == "default" ? "default-copy" : namespace
        return RestoreSession.flushBackups(of: namespace, restoring: target, with: client)
    }

    /// Reverts from the backup at `source` if there is one, and otherwise from the history.
    package func run(from source: String?, backup: BackupReader?) throws(CommandFailure) {
        guard to != nil || backup != nil else { throw .usage("specify --to, or a backup with --from") }
        let client: ClusterClient<CurlTransport> = try connection.client()
        let planner: RevertPlanner = try RevertPlanner(
            client: client, prefix: prefix ?? "", target: [source ?? "", to ?? "latest"])
        let plan: RevertPlan = try plan(planner, client, backup)
        let batches: [RevertBatch] = RevertBatch.batches(of: plan.changes)
        let report: RevertReport = RevertReport(isJSON: connection.json, isDryRun: dryRun)
        try report.print(plan)
        guard !dryRun else { return }
        if batches.isEmpty, plan.conflicts.isEmpty { return try planner.start.remove() }
        if !batches.isEmpty {
            if !yes { try confirm("Revert \(formatCount(plan.writeCount, "key"))?") }
            try planner.start.save()
        }
        var outcome: RevertWriter.Outcome = RevertWriter(batches, client: client).run()
        outcome.conflicts += plan.conflicts
        try report.print(outcome)
        if let failure = outcome.failure {
            throw CommandFailure(
                failure.code, "the revert is incomplete, and can be repeated: \(failure.message)")
        }
        try planner.start.remove()
        guard outcome.conflicts.isEmpty else {
            throw CommandFailure(
                .preconditionFailed,
                "kept \(formatCount(outcome.conflicts.count, "key")) that may have changed after the revert "
                    + "began; it has now ended, and a new revert would include them")
        }
    }

    private func plan(
        _ planner: RevertPlanner, _ client: ClusterClient<CurlTransport>, _ backup: BackupReader?
    ) throws(CommandFailure) -> RevertPlan {
        let point: HistoryOption = HistoryOption("--to", to ?? "", ifCompacted: "use a backup with --from")
        if point.isRevision, planner.spansShards { throw point.spansShards }
        guard let backup else { return try planner.plan(to: point) }
        return try planner.plan(
            to: try backup(client.endpoints[0].namespace ?? "default", planner.spansShards))
    }
}
