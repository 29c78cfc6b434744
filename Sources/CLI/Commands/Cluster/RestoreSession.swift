package import ArgumentParser
package import CLISupport
import Glibc
package import JSON
import ParleyClient
import Platform
import Primitives

/// The options that `ns restore` and `ns recover` share.
package struct RestoreJobOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Replace the data of this namespace without asking on the terminal.", valueName: "name"))
    var confirm: String?
    @Flag(help: "Show the plan, and change nothing.") package var dryRun: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    package init() {}
}

/// Starts a restore job, sends its data, and follows it to its end.
package struct RestoreSession {
    package typealias Members = (inout JSONWriter) -> Void
    package typealias Backup = (bytes: Int, completeUntil: String?)

    private static let partBytes: Int = 1 << 20
    private static let pollInterval: Instant.TimeAmount = .milliseconds(200)
    /// A node may search the backups, or write a seed, before it responds.
    private static let responseTime: Instant.TimeAmount = .seconds(150)
    /// For how long the cluster may be unavailable, and the job without progress.
    private static let outageTimeout: Instant.TimeAmount = .seconds(60)
    private static let progressTimeout: Instant.TimeAmount = .seconds(3_600)

    private let target: String
    private let options: RestoreJobOptions
    private var client: ClusterClient<CurlTransport>
    private var id: String?

    package init(target: String, _ options: RestoreJobOptions) throws {
        let name: String = String(target.prefix { $0 != "." })
        if let confirmed = options.confirm, confirmed != target, confirmed != name {
            throw CommandFailure.usage("--confirm must repeat the name of the namespace, '\(name)'")
        }
        if let other = options.connection.namespace, other != name, other != target {
            throw CommandFailure.usage("--ns \(other) does not apply: this command would change '\(target)'")
        }
        self.target = target
        self.options = options
        client = try options.connection.client(waiting: Self.responseTime)
    }

    private var path: String { ParleyRequest.path("/ns", target, "/restore") }

    package mutating func isMissing(_ namespace: String) -> Bool {
        let notFound: Int = 404
        return (try? client.perform(ParleyRequest("GET", ParleyRequest.path("/ns", namespace))))?.status
            == notFound
    }

    package func flushBackups(of source: String) -> Bool {
        Self.flushBackups(of: source, restoring: target, with: client)
    }

    /// Asks the nodes to back up a namespace now, which a dry run does. Returns whether they have agreed.
    static func flushBackups(
        of source: String, restoring target: String, with connection: ClusterClient<CurlTransport>
    ) -> Bool {
        var client: ClusterClient<CurlTransport> = connection.with(namespace: nil)
        let body: [UInt8] = jsonObject { json in
            json.field("source", source)
            json.field("upload", true)
        }
        var request: ParleyRequest = .json(
            "POST", ParleyRequest.path("/ns", target, "/restore"), query: [("dry_run", nil)], body)
        request.isIdempotent = true
        return (try? client.sendChecked(request)) != nil
    }

    package func liveGroups() throws(CommandFailure) -> LiveGroups { try LiveGroups(from: client) }

    /// Shows the plan, gets a confirmation if it is needed, and starts the job. Returns false for a dry run.
    /// `backups` describes each shard's files, if this command reads them.
    package mutating func start(backups: [Backup] = [], _ members: Members) throws -> Bool {
        do throws(ClientError) {
            printPlan(try post("/restore", isDryRun: true, members), backups: backups)
        } catch { throw CommandFailure(error) }
        return try begin("/restore", members)
    }

    /// Like ``start(_:)``. Returns false also if there is nothing to recover.
    mutating func startRecovery() throws -> Bool {
        do throws(ClientError) { printPlan(try post("/recover", isDryRun: true) { _ in }) } catch {
            guard case .refused(let problem) = error, problem.code == "restore_conflict",
                let reason = (try? JSONValue(parsing: problem.body))?.text("reason")
            else { throw CommandFailure(error) }
            // An interrupted command has left its job running.
            let job: JSONValue? = try? client.sendChecked(ParleyRequest("GET", path)).json()
            let isRunning: Bool = reason == "running" || job?.text("state") == "copying"
            if isRunning, !options.dryRun {
                id = job?.text("id")
                RestoreInterrupt.enable()
                return true
            }
            if options.connection.json { printResponse(problem.body) } else { Terminal.line(problem.detail) }
            return false
        }
        return try begin("/recover") { _ in }
    }

    private mutating func begin(_ route: String, _ members: Members) throws(CommandFailure) -> Bool {
        guard !options.dryRun else { return false }
        RestoreInterrupt.enable()
        do throws(ClientError) {
            id = try post(route, confirming: options.confirm, members).json.text("id")
            return true
        } catch {
            guard case .refused(let problem) = error, problem.code == "confirmation_needed" else {
                throw CommandFailure(error)
            }
        }
        guard isatty(STDIN_FILENO) == 1 else {
            throw .usage(
                "nothing was changed: to carry out this plan for '\(target)', add --confirm \(target)")
        }
        RestoreInterrupt.disable()
        guard !RestoreInterrupt.take() else { throw CommandFailure(.failure, "nothing was changed") }
        try confirm("Replace the data of '\(target)'?")
        RestoreInterrupt.enable()
        id = try withClientErrors { () throws(ClientError) in
            try post(route, confirming: target, members).json.text("id")
        }
        return true
    }

    private mutating func post(
        _ route: String, isDryRun: Bool = false, confirming name: String? = nil, _ members: Members
    )
        throws(ClientError) -> (json: JSONValue, body: [UInt8])
    {
        let body: [UInt8] = jsonObject { json in
            members(&json)
            if let name { json.field("confirm", name) }
        }
        var request: ParleyRequest = .json(
            "POST", ParleyRequest.path("/ns", target, route), query: isDryRun ? [("dry_run", nil)] : [], body)
        request.isIdempotent = isDryRun
        let response: ParleyResponse = try client.sendChecked(request)
        return (try response.json(), response.body)
    }

    /// Sends the backup of one shard, whose chunks `next` returns.
    package mutating func upload(shard: Int, progress: (Int) -> Void, next: () -> [UInt8]?) throws {
        var buffer: [UInt8] = []
        var offset: Int = 0
        var isFinal: Bool = false
        while !isFinal {
            while buffer.count <= Self.partBytes, let chunk = next() { buffer += chunk }
            isFinal = buffer.count <= Self.partBytes
            let part: [UInt8] = Array(buffer.prefix(Self.partBytes))
            var request: ParleyRequest = ParleyRequest(
                "PUT", "\(path)/\(shard)",
                query: queryItems(
                    ("id", id), ("offset", "\(offset)"), ("final", "\(isFinal)")),
                headers: [("Content-Type", "application/octet-stream")], body: part)
            request.isIdempotent = true
            _ = try send(request)
            buffer.removeFirst(part.count)
            offset += part.count
            progress(offset)
        }
    }

    /// Frees what the nodes hold for a job that can't be completed. Returns the response's status.
    @discardableResult
    package mutating func cancel() -> Int? {
        guard (try? client.sendChecked(ParleyRequest("GET", path)).json())?.text("id") == id else {
            return nil
        }
        return try? client.perform(ParleyRequest("DELETE", path)).status
    }

    /// After Ctrl-C, cancels the job and throws what has become of it.
    package mutating func checkInterrupt() throws(CommandFailure) {
        guard RestoreInterrupt.take() else { return }
        let outcome: String =
            switch cancel() {
            case 200: "the job was cancelled, and '\(target)' is unchanged"
            case 409: "the data is already in place, so the job continues: GET \(path) shows its progress"
            default: "the job could not be cancelled, and may continue: DELETE \(path) cancels it"
            }
        throw CommandFailure(.failure, outcome)
    }

    /// Waits until the namespace serves again, and prints the result.
    package mutating func finish(warnings: [String] = []) throws {
        var progress: ProgressReporter = ProgressReporter()
        var last: (states: [String], since: Instant) = ([], Clock.now())
        defer { progress.finish() }
        while Clock.now() - last.since < Self.progressTimeout {
            let response: ParleyResponse = try send(ParleyRequest("GET", path))
            let job: JSONValue = try withClientErrors { () throws(ClientError) in try response.json() }
            id = id ?? job.text("id")
            if try hasSucceeded(job) { return printResult((job, response.body), warnings) }
            let states: [String] = (job.items("shards") ?? []).compactMap { $0.text("state") }
            if states != last.states { last = (states, Clock.now()) }
            let (label, goal) =
                job.text("state") == "loading" ? ("loaded", "loaded") : ("replicated", "ready")
            progress.show(label, states.count { $0 == goal }, of: states.count, "shards")
            CurrentThread.sleep(for: Self.pollInterval)
        }
        throw CommandFailure(.unavailable, "the job makes no progress, but continues: see parley doctor")
    }

    private func hasSucceeded(_ job: JSONValue) throws(CommandFailure) -> Bool {
        guard job.text("id") == id else {
            throw CommandFailure(.failure, "another restore of '\(target)' has taken the place of this one")
        }
        if let error = job["error"] {
            throw CommandFailure(.failure, "\(error.text("code") ?? ""): \(error.text("detail") ?? "")")
        }
        guard job.text("state") != "cancelled" else {
            throw CommandFailure(.failure, "the job was cancelled")
        }
        return job.text("state") == "done"
    }

    private mutating func send(_ request: ParleyRequest) throws(CommandFailure) -> ParleyResponse {
        try checkInterrupt()
        return try retryingOutage(for: Self.outageTimeout) { () throws(ClientError) in
            try client.sendChecked(request)
        }
    }

    private func printPlan(_ plan: (json: JSONValue, body: [UInt8]), backups: [Backup] = []) {
        guard !options.connection.json else { return options.dryRun ? printResponse(plan.body) : () }
        for (index, shard) in (plan.json.items("shards") ?? []).enumerated() {
            let (name, node) = (shard.text("name") ?? "", shard.text("node") ?? "")
            guard let lost = shard.items("lost")?.compactMap(\.string) else {
                let reported: Int = Int(shard.number("backup_bytes") ?? shard.number("bytes") ?? 0)
                let backup: Backup =
                    backups.dropFirst(index).first ?? (reported, shard.text("complete_until"))
                Terminal.line(
                    "\(name): from the backups of \(shard.text("source") ?? ""), about "
                        + ProgressReporter.size(backup.bytes)
                        + (backup.completeUntil.map { ", complete until \($0)" } ?? ""))
                continue
            }
            Terminal.line(
                "\(name): continues from the replica on \(node), at \(Self.position(of: shard)); later "
                    + "writes that reached only \(lost.joined(separator: ", ")) are lost")
        }
        if plan.json.text("from") == "replica" {
            Terminal.line(
                "A write whose client got no response may take effect. Lost replicas can never rejoin.")
        } else if plan.json["replaces"]?.bool == true {
            Terminal.line("This replaces the current data of \(target).")
        }
        if options.dryRun || options.confirm == nil { printWarnings(of: plan.json) }
    }

    private func printResult(_ job: (json: JSONValue, body: [UInt8]), _ warnings: [String]) {
        printWarnings(of: job.json, warnings)
        guard !options.connection.json else { return printResponse(job.body) }
        let shards: [JSONValue] = job.json.items("shards") ?? []
        let keys: UInt64 = shards.compactMap { $0.number("keys") }.reduce(0, +)
        Terminal.line(
            "\(target) is \(job.json.text("from") == "replica" ? "recovered" : "restored"): "
                + "\(formatCount(Int(keys), "key")) in \(formatCount(shards.count, "shard")), as of "
                + (shards.compactMap { $0.text("last_change") }.max() ?? ""))
    }

    private func printWarnings(of job: JSONValue, _ others: [String] = []) {
        for warning in others + (job.items("warnings") ?? []).compactMap(\.string) {
            Terminal.write("parley: warning: \(warning)\n", to: STDERR_FILENO)
        }
    }

    private static func position(of shard: JSONValue) -> String {
        "revision \(shard.number("revision") ?? 0) (as of \(shard.text("last_change") ?? ""))"
    }
}
