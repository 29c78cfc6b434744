import ArgumentParser
import CLISupport
import Commands
import Glibc
import JSON
import Linearizability
import ParleyClient
import Platform
import Primitives

/// Injects a fault into a cluster and measures how long clients go without service.
struct DrillCommand: ParsableCommand {
    static let configuration = DrillOptions.configuration

    /// The number of clients per node, and their combined requests per second.
    private static let clients = 10
    private static let rate = 400.0
    private static let dedicatedMixes: [CheckMix] = {
        let (writer, reader) = (CheckMix(reads: 0, stale: 0), CheckMix(reads: 100, stale: 0))
        return [writer, reader, writer, reader, CheckMix(reads: 100, stale: 100)]
    }()

    @OptionGroup var options: DrillOptions

    private var span: Instant.TimeAmount { options.for.span }

    func run() throws {
        let signals = try CheckCommand.running { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt])
        }
        var client = ClusterClient(
            endpoints: try Environment.process.endpoints(options.endpoints), timeout: .seconds(5),
            transport: CurlTransport())
        let cluster = try Self.examine(&client)
        let file = try options.out.map { path throws(CommandFailure) in try CheckFile(path) }
        let plan = plan(cluster)
        let start = try plan.startRevision(&client)
        printLine(
            "\(options.drill.rawValue): \(options.drill.summary)\(length). During the drill, "
                + "\(plan.clients) clients write and read through \(cluster.nodes.count) nodes.")
        let log = DrillLog { [options] in Self.printLine($0, options) }
        let (history, end) = try runWithFault(cluster, plan, log, signals, from: start)
        let timeline = log.all
        if let failure = timeline.failure { throw CheckCommand.noVerdict(failure) }
        guard timeline.begun != nil else {
            throw CheckCommand.noVerdict("interrupted before the fault was injected")
        }
        try conclude(history, timeline, cluster, plan, end, file, signals)
        if let failure = plan.clean(&client) { printLine(failure) }
    }

    /// Runs the clients while injecting the fault. Returns the history and the time at which the clients
    /// stopped.
    private func runWithFault(
        _ cluster: DrillCluster, _ plan: CheckPlan, _ log: DrillLog, _ signals: borrowing SignalSource,
        from start: Revision
    ) throws -> (History, end: Int64) {
        try CheckCommand.running { () throws(SystemError) in
            var run = try CheckRun(plan)
            let record = run.record
            let conductor = DrillConductor(
                kind: options.drill, span: span, cluster: cluster, record: record, log: log)
            let thread = try startThread(named: "conductor", owning: conductor) { $0.run() }
            for node in cluster.nodes {
                let watch = LeaderPoller(endpoint: node.endpoint, record: record, log: log)
                _ = try startThread(named: "watch", owning: watch) { $0.run() }
            }
            let ending: Result<CheckRun.Ending, SystemError>
            do throws(SystemError) {
                ending = .success(try run.runClients(signals: signals) { _ in })
            } catch {
                ending = .failure(error)
            }
            let end = record.time
            record.end()
            // Do not exit until the fault has been undone.
            thread.join()
            _ = try ending.get()
            for name in run.readEverything() { log.fail("\(name) did not respond to the final read") }
            return (run.history(from: start), end)
        }
    }

    /// Checks the history and prints the report. Throws an exit code on failure.
    private func conclude(
        _ history: History, _ log: DrillLog.Contents, _ cluster: DrillCluster, _ plan: CheckPlan,
        _ end: Int64, _ file: consuming CheckFile?, _ signals: borrowing SignalSource
    ) throws {
        let result = try CheckCommand.running { () throws(SystemError) in
            try BackgroundChecker.check(history, budget: 12_000_000, signals: signals)
        }
        guard let result else { throw CheckCommand.noVerdict("interrupted while checking") }
        var path: String?
        if case .linearizable = result.judgement.verdict, options.out == nil {
        } else {
            let output = try file ?? CheckFile(CheckFile.name(at: Clock.wallTime()))
            if let failure = output.write(history) {
                printLine("cannot write \(output.path): \(failure.reason)")
            } else {
                path = output.path
            }
        }
        let report = DrillReport(
            drill: options.drill.rawValue, span: span, log: log,
            nodes: zip(cluster.nodes, plan.names).map { (name: $0.name, known: $1) }, end: end,
            check: CheckReport(
                history: history, verdicts: result.judgement, time: result.time, file: path))
        if options.json {
            Terminal.write(report.json)
        } else {
            Terminal.write(report.text, to: STDOUT_FILENO)
        }
        switch result.judgement.verdict {
        case .linearizable:
            guard report.hasRecovered else { throw CheckCommand.noVerdict("not every node has recovered") }
        case .violation:
            printLine(
                "the test keys under \(plan.keys.prefix) were not deleted, so that you can inspect them")
            throw ExitCode(ExitStatus.failure.rawValue)
        case .undecided(let doubt): throw CheckCommand.noVerdict("\(doubt)")
        }
    }

    private func plan(_ cluster: DrillCluster) -> CheckPlan {
        let seed = Entropy.seed()
        let clients = Self.clients * cluster.nodes.count
        return CheckPlan(
            endpoints: cluster.nodes.map(\.endpoint), clients: clients,
            keys: CheckKeys(
                prefix: "parley-drill/\(hexadecimal(seed >> 32, digits: 8))/", count: max(8, clients / 8)),
            mix: Self.dedicatedMixes[0], seed: seed,
            duration: DrillConductor.before + span + DrillConductor.after, operations: 200_000,
            rate: Self.rate * Double(cluster.nodes.count), timeout: .seconds(1), isExclusive: false,
            dedicatedMixes: Self.dedicatedMixes, backoff: .milliseconds(10))
    }

    private var length: String {
        options.drill == .handOver ? "" : ", for \(Double(span.milliseconds) / 1000) s"
    }

    private func printLine(_ line: String) { Self.printLine(line, options) }

    /// Prints a progress line.
    private static func printLine(_ line: String, _ options: DrillOptions) {
        Terminal.write(line + "\n", to: options.json ? STDERR_FILENO : STDOUT_FILENO)
    }

    // MARK: The cluster

    /// Discovers the nodes, and rejects a cluster that is not safe to drill.
    private static func examine(
        _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> DrillCluster {
        let known = try fetchCluster(&client)
        var cluster = DrillCluster(nodes: [], voters: [])
        for member in known.items("members") ?? [] {
            guard let name = member.text("name"), let url = member.text("url"),
                let endpoint = Endpoint(url)?.with(credentialsOf: client.endpoints[0])
            else { continue }
            cluster.nodes.append(.init(name: name, endpoint: endpoint))
            if member.text("role") == "voter" { cluster.voters.append(name) }
        }
        for node in cluster.nodes { try examine(node, &client) }
        guard cluster.voters.count > 2 else {
            throw CheckCommand.noVerdict("a drill needs at least three voting nodes")
        }
        // The cluster may need a moment to become healthy after a start or another drill.
        let deadline = Clock.now() + .seconds(10)
        while try fetchCluster(&client).text("health") != "ok" {
            guard Clock.now() < deadline else {
                throw CheckCommand.noVerdict("the cluster is already unhealthy: see `parley members`")
            }
            usleep(200_000)
        }
        return cluster
    }

    private static func fetchCluster(
        _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> JSONValue {
        do throws(ClientError) {
            return try client.sendChecked(ParleyRequest("GET", "/cluster")).json()
        } catch { throw CheckCommand.noVerdict("\(error)") }
    }

    /// Requires that the node has fault injection enabled and no active faults.
    private static func examine(
        _ node: DrillCluster.Node, _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) {
        switch client.send(ParleyRequest("GET", "/faults"), to: node.endpoint) {
        case .failed(let reason, _): throw CheckCommand.noVerdict("\(node.name) does not respond: \(reason)")
        case .answered(let response):
            let problem = Problem(response)
            guard problem.code != "feature_disabled" else {
                throw CheckCommand.noVerdict(
                    "\(node.name) has fault injection disabled. Start the nodes with --enable-faults, "
                        + "and use only a test cluster")
            }
            guard response.status == 200, let items = try? response.json().items("items") else {
                throw CheckCommand.noVerdict("\(node.name): \(problem)")
            }
            guard items.isEmpty else {
                throw CheckCommand.noVerdict("faults are already active: end them with `parley fault heal`")
            }
        }
    }
}
