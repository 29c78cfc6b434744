// Turns any command into a job worker: claims parts and runs the command for each.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// A part that this program has claimed.
private struct HeldPart {
    var number: UInt64 = 0
    var token: UInt64 = 0
    var timeout = Instant.Span.seconds(30)
    /// The command's standard input.
    var input: [UInt8] = []

    init(_ answer: Answer) throws(CommandFailure) {
        do throws(JSONError) {
            var reader = try JSONReader(answer.body)
            try reader.beginObject()
            while let name = try reader.nextName() {
                switch name {
                case "part": number = try reader.uint64()
                case "token": token = try reader.uint64()
                case "timeout_ms": timeout = .milliseconds(Int(try reader.int64()))
                case "payload":
                    input = try reader.peek() == .string ? reader.bytes() : reader.raw()
                default: try reader.skip()
                }
            }
        } catch { throw CommandFailure(.malformed("\(error)", answer.endpoint)) }
    }
}

/// Claims parts of a job, runs a command for each, and reports the results.
struct JobRun: ~Copyable {
    /// How long to look for a node at the start. Once one has responded, an outage is waited out.
    private static let patience = Instant.Span.seconds(30)
    /// The time between SIGTERM and SIGKILL.
    private static let grace = Instant.Span.seconds(5)

    private let job: String
    private let worker: String
    private let command: [String]
    private let guardian: Guardian
    private let signals: SignalSource
    private var poller: Poller
    private var client: ClusterClient<CurlTransport>
    /// The termination signal that was received, if any.
    private var stopping: Int32?
    private var hasConnected = false

    /// Works until the job is finished; throws the exit code unless it is 0.
    static func run(
        _ job: String, worker: String, _ command: [String], _ connection: ClientOptions
    ) throws {
        let signals = try system("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try system("cannot create a poller") { () throws(SystemError) in try Poller() }
        try system("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 1, for: .read)
        }
        let guardian = try startGuardian()
        var run = JobRun(
            job: job, worker: worker, command: command, guardian: guardian, signals: signals, poller: poller,
            client: try connection.client(waiting: .seconds(10)))
        let code = try run.work()
        if code != 0 { throw ExitCode(code) }
    }

    private init(
        job: String, worker: String, command: [String], guardian: Guardian, signals: consuming SignalSource,
        poller: consuming Poller, client: ClusterClient<CurlTransport>
    ) {
        (self.job, self.worker, self.command) = (job, worker, command)
        self.guardian = guardian
        self.signals = signals
        self.poller = poller
        self.client = client
    }

    private mutating func work() throws -> Int32 {
        while true {
            // With an idempotency key, a retry recovers a claim whose response was lost.
            let key = "job-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
            var claim = Call(
                "POST", Call.path("/jobs", job, "/parts/claim"), query: [("worker", worker), ("wait", "2s")],
                fields: [("Idempotency-Key", key)])
            claim.mayRepeat = true
            guard let answer = try insist(claim) else { return 128 + (stopping ?? SIGTERM) }
            switch answer.status {
            case 200: try finish(try HeldPart(answer))
            case 204: hear()
            default:
                let problem = Problem(answer)
                guard problem.code == "job_finished" else { throw CommandFailure(.refused(problem)) }
                return try showEnd()
            }
            if let stopping { return 128 + stopping }
        }
    }

    private mutating func showEnd() throws -> Int32 {
        guard let answer = try insist(Call("GET", Call.path("/jobs", job))) else { return 128 + SIGTERM }
        guard answer.status == 200 else { throw CommandFailure(.refused(Problem(answer))) }
        printAnswer(answer.body)
        return try calling { () throws(ClientError) in try answer.json() }.text("state") == "completed"
            ? 0 : 1
    }

    /// Retries a request until a node serves it. Returns nil if a termination signal arrives.
    private mutating func insist(_ call: Call) throws(CommandFailure) -> Answer? {
        let end = Clock.now() + Self.patience
        var outage = OutageReporter()
        while true {
            do throws(ClientError) {
                let answer = try client.perform(call)
                if answer.status == 429 { throw .refused(Problem(answer)) }
                outage.succeeded()
                hasConnected = true
                return answer
            } catch {
                hear()
                if stopping != nil { return nil }
                guard hasConnected || Clock.now() < end else { throw CommandFailure(error) }
                outage.failed(error)
                pause(until: Clock.now() + .milliseconds(250))
            }
        }
    }

    /// Handles the pending signals.
    private mutating func hear() {
        while let signal = signals.next() { if signal != .childEnded { stopping = signal.number } }
    }

    private mutating func pause(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
    }

    // MARK: - One part

    private func report(_ part: HeldPart, _ rest: String, _ body: [UInt8] = []) -> Call {
        var call = Call(
            "POST", Call.path("/jobs", job, "/parts/\(part.number)\(rest)"),
            query: [("token", "\(part.token)")], body: body)
        call.mayRepeat = true
        return call
    }

    /// Runs the command for a part, and reports the result.
    private mutating func finish(_ part: HeldPart) throws {
        let end = try runCommand(part)
        if stopping != nil {
            // Release the part, so that other workers need not wait. If this request fails, the claim
            // expires.
            _ = try? client.perform(report(part, "/release"))
            return
        }
        guard let (ending, output) = end else { return }
        var failure: String?
        if ending != .exited(0) {
            failure = "\(command[0]) \(ending.description)"
        } else if output.isCut {
            failure = "its output is longer than \(TaskReport.resultBytes) bytes"
        } else {
            var text = output.end()
            while text.last == 10 { text.removeLast() }
            if let json = text.isEmpty ? Array("null".utf8) : JobVerb.json(text) {
                guard let answer = try insist(report(part, "", json)) else { return }
                if answer.status == 422 { failure = Problem(answer).description }
            } else {
                failure = "its output is neither JSON nor text"
            }
        }
        guard let failure else { return }
        Terminal.write("parley: part \(part.number) of \(job) failed: \(failure)\n", to: STDERR_FILENO)
        _ = try insist(report(part, "/fail", failure.rawBytes))
    }

    /// Returns the command's termination status and output; nil if another worker completed the part or the
    /// job has finished.
    private mutating func runCommand(_ part: HeldPart) throws -> (Ending, Tail)? {
        var process: TaskProcess
        do throws(SystemError) {
            process = try TaskProcess.start(
                command,
                environment: ChildEnvironment(
                    [("PARLEY_JOB", job), ("PARLEY_PART", "\(part.number)")], fencingToken: part.token,
                    endpoints: client.endpoints),
                payload: part.input, guardian: guardian, waking: poller)
        } catch {
            // The command can't run on this machine, so leave the part to other workers.
            _ = try? client.perform(report(part, "/release"))
            throw CommandFailure(.failure, "\(command[0]): \(error)")
        }
        let interval = Instant.Span.milliseconds(Int(max(1, part.timeout.milliseconds / 3)))
        var renewAt = Clock.now() + interval
        var isLost = false
        while true {
            pause(until: process.command.isStopping ? process.command.killAt : renewAt)
            hear()
            process.move()
            if let ending = process.command.look() {
                process.move()
                return isLost ? nil : (ending, process.output)
            }
            guard !process.command.isStopping else { continue }
            if stopping == nil {
                guard Clock.now() >= renewAt else { continue }
                renewAt = Clock.now() + interval
                // Keep running without a response: the next heartbeat may succeed in time.
                guard let answer = try? client.perform(report(part, "/heartbeat")), answer.status == 409
                else {
                    continue
                }
                isLost = true
            }
            process.command.stop(after: Self.grace)
        }
    }
}
