import ArgumentParser
import CLISupport
import Commands
import Glibc
import Linearizability
import ParleyClient
import Platform
import Primitives

/// Judges what clients of a cluster are told.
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
            endpoints: plan.endpoints, timeout: .seconds(5), carrier: CurlTransport())
        let start = try plan.startRevision(&client)
        let file = try CheckFile(output.out ?? CheckFile.name(at: Clock.wallTime()))
        tell(
            "\(plan.clients) clients, \(plan.keys.count) keys under \(plan.keys.prefix), seed "
                + "\(hex(plan.seed)); the history goes to \(file.path)")
        let (history, isCut) = try record(plan, from: start, signals)
        let failure = file.write(history)
        if let failure { tell("cannot write \(file.path): \(failure.reason)") }
        if isCut { tell("the number of operations has come to its limit; see --operations") }
        do {
            try conclude(history, file: failure == nil ? file.path : nil, signals)
        } catch let code as ExitCode {
            tell("the keys under \(plan.keys.prefix) are left as they are")
            throw code
        }
        guard !target.keep else { return }
        if let failure = plan.clean(&client) { tell(failure) }
    }

    /// Runs the clients, then asks every endpoint for everything. Tells, too, whether the number of
    /// operations ended them.
    private func record(
        _ plan: CheckPlan, from start: Revision, _ signals: borrowing SignalSource
    ) throws -> (History, isCut: Bool) {
        try Self.running { () throws(SystemError) in
            var run = try CheckRun(plan)
            let ending = try run.runClients(signals: signals) { tell($0) }
            for name in run.readEverything() { tell("\(name) gave no answer at the end") }
            let tally = run.tally
            if !tally.refused.isEmpty { tell("refused: \(CheckTally.words(tally.refused))") }
            if !tally.unknown.isEmpty { tell("unknown: \(CheckTally.words(tally.unknown))") }
            return (run.history(from: start), ending == .operations)
        }
    }

    /// Judges, tells the verdict and throws the exit code.
    private func conclude(
        _ history: History, file: String?, _ signals: borrowing SignalSource
    ) throws {
        guard history.operations.contains(where: { if case .ok = $0.outcome { true } else { false } }) else {
            throw Self.noVerdict("no operation was answered")
        }
        tell("judging \(history.operations.count) operations")
        let result = try Self.running { () throws(SystemError) in
            try CheckJudge.judge(history, budget: output.steps, signals: signals)
        }
        guard let result else {
            let place = file.map { "; the history is in \($0)" } ?? ""
            throw Self.noVerdict("stopped while judging\(place)")
        }
        let report = CheckReport(
            history: history, judgement: result.judgement, time: result.time, file: file)
        if output.json { Terminal.write(report.json) } else { Terminal.write(report.text, to: STDOUT_FILENO) }
        switch report.judgement.verdict {
        case .linearizable: return
        case .violation: throw ExitCode(ExitStatus.failure.rawValue)
        case .undecided(let doubt): throw Self.noVerdict("\(doubt); see --steps")
        }
    }

    /// A line on how it goes.
    private func tell(_ line: String) {
        Terminal.write(line + "\n", to: output.json ? STDERR_FILENO : STDOUT_FILENO)
    }

    /// Runs what needs the system. What the system refuses is no verdict: exit code 1 means a violation.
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

    /// What to do, as the options and the environment say.
    func plan(_ environment: Environment) throws(CommandFailure) -> CheckPlan {
        let prefix = target.prefix ?? "parley-check/\(hexadecimal(Entropy.seed() >> 32, digits: 8))/"
        return CheckPlan(
            endpoints: try environment.endpoints(target.endpoints), clients: load.clients,
            keys: CheckKeys(prefix: prefix, count: load.keys ?? max(8, load.clients / 8)),
            mix: CheckMix(reads: load.reads, stale: load.stale),
            seed: load.seed?.number ?? Entropy.seed(), duration: load.duration.span,
            operations: load.operations, rate: load.rate == 0 ? nil : Double(load.rate),
            timeout: load.timeout.span, isExclusive: target.exclusive)
    }

}

extension CheckPlan {
    /// The store's revision before the check; the keys of the check must not exist.
    func startRevision(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure) -> Revision {
        let page: ListPage
        do throws(ClientError) {
            page = try client.list(prefix: Array(keys.prefix.utf8), keysOnly: true, limit: 1)
        } catch {
            throw CheckCommand.noVerdict("\(error)")
        }
        guard page.items.isEmpty else {
            throw .usage("--prefix: there are keys that begin with \(keys.prefix)")
        }
        guard let revision = page.revision else {
            throw CheckCommand.noVerdict("the cluster tells no revision")
        }
        return revision
    }

    /// Takes the check's keys away, or says why it could not.
    func clean(_ client: inout ClusterClient<CurlTransport>) -> String? {
        do throws(ClientError) {
            _ = try client.succeed(Call("DELETE", "/kv", query: [("prefix", keys.prefix)]))
            return nil
        } catch {
            return "the keys under \(keys.prefix) could not be taken away: \(error)"
        }
    }
}
