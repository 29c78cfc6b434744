// Runs many seeds across worker processes. The parent process assigns ranges of seeds, collects statistics
// and reports failures.

import CLISupport
import Commands
import Platform
import Primitives
import Simulator

struct SimulateMany: ~Copyable {
    /// The number of seeds that one process runs before it is replaced.
    private static let batch = 64
    /// The number of failures reported in detail. The rest are only listed.
    private static let maxDetailedFailures = 3

    private let trial: SimulateTrial
    private let first: UInt64
    private let count: Int
    private let stopsAtFirst: Bool
    private let tries: Int
    private let showsMarks: Bool
    private let twice: Bool
    private let started = Clock.now()
    private let deadline: Instant

    private var poller: Poller
    private var workers: [Worker?]
    private var next = 0
    private var total = Statistics()
    private var failures: [Failure] = []
    private var marks = CoverageTotals()
    /// A combination of all run hashes that does not depend on completion order.
    private var hashes: UInt64 = 0
    private var toRepeat: [(seed: UInt64, hash: TraceHash)] = []
    private var isStopping = false
    private var shownAt: Instant

    struct Failure {
        var seed: UInt64
        var invariant: String
        var details: String
        var at: Instant?
    }

    struct Worker {
        var child: SimulateChild
        /// The indices of the seeds that the worker has not started yet.
        var numbers: Range<Int>
        var current: UInt64?
        var lastOutput = ""
    }

    init(
        trial: SimulateTrial, first: UInt64, count: Int, jobs: Int, minutes: Int?, stopsAtFirst: Bool,
        tries: Int, showsMarks: Bool, twice: Bool
    ) throws(CommandFailure) {
        self.trial = trial
        self.first = first
        self.count = count
        self.stopsAtFirst = stopsAtFirst
        self.tries = tries
        self.showsMarks = showsMarks
        self.twice = twice
        deadline = minutes.map { Clock.now() + .seconds(60 * $0) } ?? .never
        shownAt = Clock.now()
        poller = try withSystemErrors("cannot wait for processes") { () throws(SystemError) in
            try Poller(batch: 64)
        }
        workers = [Worker?](repeating: nil, count: jobs)
    }

    /// Runs all seeds. Returns false if any fails.
    mutating func run() throws(CommandFailure) -> Bool {
        let many = count == .max ? "seeds" : "\(count) seeds"
        Terminal.line(
            "\(many) from \(hex(first)) on, profile \(trial.name.rawValue), \(workers.count) processes")
        var ready: [Poller.Ready] = []
        while true {
            if Clock.now() >= deadline { isStopping = true }
            for slot in workers.indices where workers[slot] == nil { try start(slot) }
            guard workers.contains(where: { $0 != nil }) else { break }
            poller.wait(until: Clock.now() + .milliseconds(500), into: &ready)
            for event in ready { read(Int(event.token)) }
            showProgress()
            if isStopping { stopWorkers() }
        }
        if Terminal.isInteractive { Terminal.write("\r\u{1b}[K", to: 1) }
        try compare()
        summarize()
        for failure in failures.prefix(Self.maxDetailedFailures) where !stopsAtFirst || tries > 0 {
            try report(failure)
        }
        return failures.isEmpty && meetsCoverage()
    }

    // MARK: - Processes

    private mutating func start(_ slot: Int) throws(CommandFailure) {
        guard !isStopping, next < count else { return }
        // Batches shrink towards the end, so that all workers stay busy.
        let end: Int = next + min(count - next, Self.batch, (count - next) / (2 * workers.count) + 1)
        let numbers = next..<end
        next = end
        workers[slot] = try worker(numbers, slot)
    }

    private mutating func worker(_ numbers: Range<Int>, _ slot: Int) throws(CommandFailure) -> Worker {
        var arguments = [
            "--worker", "--from", hex(first &+ UInt64(numbers.lowerBound)), "--seeds", "\(numbers.count)",
        ]
        if showsMarks { arguments.append("--marks") }
        let child = try withSystemErrors("cannot start a process") { () throws(SystemError) in
            try SimulateChild(arguments + trial.arguments)
        }
        try withSystemErrors("cannot wait for a process") { () throws(SystemError) in
            try poller.add(child.process.output, token: UInt64(slot), for: .read)
        }
        return Worker(child: child, numbers: numbers)
    }

    private mutating func read(_ slot: Int) {
        guard var worker = workers[slot] else { return }
        for line in worker.child.readLines() { handle(line, &worker) }
        workers[slot] = worker
        guard worker.child.hasEnded else { return }
        poller.remove(worker.child.process.output)
        let ending = worker.child.waitForEnd()
        workers[slot] = nil
        guard !isStopping || worker.current == nil else { return }
        if let seed = worker.current {
            // The worker died during a run.
            let summary = worker.lastOutput.isEmpty ? ending.description : worker.lastOutput
            fail(Failure(seed: seed, invariant: "trap", details: summary, at: nil))
        }
        guard !isStopping, !worker.numbers.isEmpty else { return }
        // Start a new worker for the seeds that the dead worker had not started.
        workers[slot] = try? self.worker(worker.numbers, slot)
    }

    private mutating func handle(_ text: String, _ worker: inout Worker) {
        switch SimulateWorker.Line(text) {
        case .begins(let seed):
            worker.current = seed
            worker.numbers = worker.numbers.dropFirst()
        case .passed(let seed, let hash, let statistics):
            worker.current = nil
            record(seed, hash, statistics)
        case .failed(let seed, let at, let hash, let statistics, let invariant, let details):
            worker.current = nil
            record(seed, hash, statistics)
            fail(Failure(seed: seed, invariant: invariant, details: details, at: at))
        case .marks(let counts): marks.merge(counts)
        case nil: worker.lastOutput = Terminal.printable(Array(text.utf8))
        }
    }

    private mutating func record(_ seed: UInt64, _ hash: TraceHash, _ statistics: Statistics) {
        total.add(statistics)
        hashes &+= fnv1a("\(seed) \(hash)".utf8)
        if twice, (seed &- first) % 100 == 0 { toRepeat.append((seed, hash)) }
    }

    private mutating func fail(_ failure: Failure) {
        failures.append(failure)
        let number = failure.seed &- first
        Terminal.line(
            "failed: seed \(hex(failure.seed)) (number \(number) of the range) invariant "
                + "\(failure.invariant): \(failure.details)")
        Terminal.line("  run it again: \(trial.command(failure.seed))")
        if stopsAtFirst { isStopping = true }
    }

    private func stopWorkers() {
        for worker in workers { worker?.child.process.signal(15) }
    }

    // MARK: - Reporting

    private mutating func showProgress() {
        let now = Clock.now()
        let isInteractive = Terminal.isInteractive
        guard now - shownAt > (isInteractive ? .milliseconds(500) : .seconds(60)) else { return }
        shownAt = now
        let line = "\(total.runs) seeds, \(rate) per minute, \(failures.count) failed"
        Terminal.write(isInteractive ? "\r\u{1b}[K" + line : line + "\n", to: 1)
    }

    /// Seeds per minute.
    private var rate: Int {
        let span = max(1, (Clock.now() - started).milliseconds)
        return total.runs * 60_000 / Int(span)
    }

    /// Reruns some seeds in fresh processes to check that a run's hash does not depend on the process.
    private mutating func compare() throws(CommandFailure) {
        for (seed, hash) in toRepeat {
            var found: TraceHash?
            let arguments = ["--worker", "--from", hex(seed), "--seeds", "1"] + trial.arguments
            let child = try withSystemErrors("cannot start a process") { () throws(SystemError) in
                try SimulateChild(arguments)
            }
            _ = child.finish { line in
                switch SimulateWorker.Line(line) {
                case .passed(_, let hash, _), .failed(_, _, let hash, _, _, _): found = hash
                default: break
                }
            }
            guard found != hash else { continue }
            let again = found.map { "\($0)" } ?? "nothing"
            fail(
                Failure(
                    seed: seed, invariant: "determinism",
                    details: "two runs of this seed produced different trace hashes: \(hash) and \(again)",
                    at: nil))
        }
    }

    private func summarize() {
        let seesInsideNodes: Bool = trial.programs == nil
        let hours = total.virtualTime / 1_000_000_000
        Terminal.line(
            "\(total.runs) seeds, \(failures.count) failed, \(rate) a minute; \(hours / 3600) h "
                + "\(hours / 60 % 60) min \(hours % 60) s of virtual time")
        Terminal.line(
            "\(total.operations) operations: \(total.completed) answered, \(total.rejected) refused, "
                + "\(total.unknown) unknown; \(total.events) events, \(total.turns) turns"
                + (seesInsideNodes ? ", \(total.peerRequests) requests between nodes" : ""))
        if seesInsideNodes {
            Terminal.line(
                "\(total.elections) elections, \(total.checkpoints) checkpoints, \(total.installs) snapshots "
                    + "installed, \(total.failedStarts) starts refused, \(total.silentLosses) silent losses, "
                    + "\(total.rejoined) rejoined")
        }
        Terminal.line("faults: " + total.faults.map { "\($0.kind) \($0.count)" }.joined(separator: ", "))
        if !toRepeat.isEmpty { Terminal.line("\(toRepeat.count) seeds were run twice and compared") }
        Terminal.line("hash of all: \(hexadecimal(hashes, digits: 16))")
        guard showsMarks, let profile = trial.profile else { return }
        for line in marks.report(for: profile) { Terminal.line(line) }
    }

    /// Returns false if the runs missed a coverage target, a rare situation that enough runs should reach.
    private func meetsCoverage() -> Bool {
        guard showsMarks, let profile = trial.profile else { return true }
        let rare = marks.shortfall(in: profile)
        for mark in rare {
            Terminal.line("failed: rare state \(mark) seen only \(marks[mark]) times in \(marks.total) runs")
        }
        return rare.isEmpty
    }

    private func report(_ failure: Failure) throws(CommandFailure) {
        Terminal.line()
        Terminal.line("seed \(hex(failure.seed)): \(failure.invariant): \(failure.details)")
        try SimulateReport(trial: trial, seed: failure.seed, tries: tries).printReport(
            invariant: failure.invariant, at: failure.at)
    }
}
