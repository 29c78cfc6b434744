import ArgumentParser
import CLISupport
import Commands
import Glibc
import Linearizability
import ParleyClient
import Platform
import Primitives

/// Records a client history against a cluster and checks that it is linearizable.
struct CheckCommand: ParsableCommand {
    static let configuration = CheckOptions.configuration

    @OptionGroup var options: CheckOptions

    private var target: CheckOptions.Target { options.target }
    private var load: CheckOptions.Load { options.load }
    private var output: CheckOptions.Output { options.output }

    func run() throws {
        let signals = try Self.running { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt])
        }
        if let path = output.history {
            let history = try CheckFile.read(path)
            return try conclude(history, file: path, signals)
        }
        let plan = try plan(.process)
        var client = ClusterClient(
            endpoints: plan.endpoints, timeout: .seconds(5), transport: CurlTransport())
        let start = try plan.startRevision(&client)
        let file = try CheckFile(output.out ?? CheckFile.name(at: Clock.wallTime()))
        log(
            "\(plan.clients) clients, \(plan.keys.count) keys under \(plan.keys.prefix), seed "
                + "\(hex(plan.seed)); recording the operations in \(file.path)")
        let (history, isCut) = try record(plan, from: start, signals)
        let failure = file.write(history)
        if let failure { log("cannot write \(file.path): \(failure.reason)") }
        if isCut { log("the operation limit was reached; see --operations") }
        do {
            try conclude(history, file: failure == nil ? file.path : nil, signals)
        } catch let code as ExitCode {
            log("the test keys under \(plan.keys.prefix) were not deleted, so that you can inspect them")
            throw code
        }
        guard !target.keep else { return }
        if let failure = plan.clean(&client) { log(failure) }
    }

    /// Runs the clients, then reads all keys from every endpoint. Also returns whether the operation limit
    /// ended the run.
    private func record(
        _ plan: CheckPlan, from start: Revision, _ signals: borrowing SignalSource
    ) throws -> (History, isCut: Bool) {
        try Self.running { () throws(SystemError) in
            var run = try CheckRun(plan)
            let ending = try run.runClients(signals: signals) { log($0) }
            for name in run.readEverything() { log("\(name) did not respond to the final read") }
            let tally = run.tally
            if !tally.refused.isEmpty { log("operations refused: \(CheckTally.format(tally.refused))") }
            if !tally.unknown.isEmpty {
                log("operations with outcome unknown: \(CheckTally.format(tally.unknown))")
            }
            return (run.history(from: start), ending == .operations)
        }
    }

    /// Checks the history and prints the verdict. Throws an exit code unless the history is linearizable.
    private func conclude(
        _ history: History, file: String?, _ signals: borrowing SignalSource
    ) throws {
        guard history.operations.contains(where: { if case .ok = $0.outcome { true } else { false } }) else {
            throw Self.noVerdict("no operation was answered")
        }
        log("checking \(history.operations.count) operations")
        let result = try Self.running { () throws(SystemError) in
            try BackgroundChecker.check(history, budget: output.steps, signals: signals)
        }
        guard let result else {
            let index = file.map { "; the recorded operations are in \($0)" } ?? ""
            throw Self.noVerdict("interrupted while checking\(index)")
        }
        let report = CheckReport(
            history: history, verdicts: result.judgement, time: result.time, file: file)
        if output.json { Terminal.write(report.json) } else { Terminal.write(report.text, to: STDOUT_FILENO) }
        switch report.verdicts.verdict {
        case .linearizable: return
        case .violation: throw ExitCode(ExitStatus.failure.rawValue)
        case .undecided(.budget(let reason)): throw Self.noVerdict("\(reason); see --steps")
        case .undecided(let doubt): throw Self.noVerdict("\(doubt)")
        }
    }

    /// Prints a progress line.
    private func log(_ line: String) {
        Terminal.write(line + "\n", to: output.json ? STDERR_FILENO : STDOUT_FILENO)
    }

    /// Runs `body` and reports a system error as "no verdict", because exit code 1 is reserved for
    /// violations.
    static func running<Result: ~Copyable>(
        _ body: () throws(SystemError) -> Result
    ) throws(CommandFailure) -> Result {
        do throws(SystemError) {
            return try body()
        } catch {
            throw noVerdict("\(error)")
        }
    }

    static func noVerdict(_ reason: String) -> CommandFailure {
        CommandFailure(.unavailable, "no verdict: \(reason)")
    }

    // MARK: The cluster

    /// Builds the workload and settings of the check from the options and the environment.
    func plan(_ environment: Environment) throws(CommandFailure) -> CheckPlan {
        let prefix = target.prefix ?? "parley-check/\(hexadecimal(Entropy.seed() >> 32, digits: 8))/"
        return CheckPlan(
            endpoints: try environment.endpoints(target.endpoints, namespace: nil), clients: load.clients,
            keys: CheckKeys(prefix: prefix, count: load.keys ?? max(8, load.clients / 8)),
            mix: CheckMix(reads: load.reads, stale: load.stale),
            seed: load.seed?.number ?? Entropy.seed(), duration: load.duration.span,
            operations: load.operations, rate: load.rate == 0 ? nil : Double(load.rate),
            timeout: load.timeout.span, isExclusive: target.exclusive)
    }

}

extension CheckPlan {
    /// Returns the store's revision before the check. Fails if any key with the check's prefix exists.
    func startRevision(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Revision {
        let page: ListPage
        do throws(ClientError) {
            page = try client.list(prefix: Array(keys.prefix.utf8), keysOnly: true, limit: 1)
        } catch {
            throw CheckCommand.noVerdict("\(error)")
        }
        guard page.items.isEmpty else {
            throw .usage("--prefix: there are keys that begin with \(keys.prefix); choose an unused prefix")
        }
        guard let revision = page.revision else {
            throw CheckCommand.noVerdict("the cluster did not report a revision")
        }
        return revision
    }

    /// Deletes the check's keys. Returns an error message on failure.
    func clean(_ client: inout ClusterClient<CurlTransport>) -> String? {
        do throws(ClientError) {
            _ = try client.sendChecked(ParleyRequest("DELETE", "/kv", query: [("prefix", keys.prefix)]))
            return nil
        } catch {
            return "the keys under \(keys.prefix) could not be deleted: \(error)"
        }
    }
}
