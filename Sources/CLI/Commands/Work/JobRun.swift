// Turns any command into a job worker: claims the job's parts (its units of work) and runs the command for
// each.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// A part of a job that this program has claimed.
private struct ClaimedJobPart {
    var number: UInt64 = 0
    var token: UInt64 = 0
    var timeout = Instant.TimeAmount.seconds(30)
    /// The data to pass to the command on its standard input.
    var input: [UInt8] = []

    init(_ response: ParleyResponse) throws(CommandFailure) {
        do throws(JSONError) {
            var reader = try JSONReader(response.body)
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
        } catch { throw CommandFailure(.malformed("\(error)", response.endpoint)) }
    }
}

/// Claims parts of a job, runs a command for each, and reports the results.
struct JobRun: ~Copyable {
    /// How long to try to reach a node at startup. Once a node has responded, later outages are retried
    /// indefinitely.
    private static let connectTimeout = Instant.TimeAmount.seconds(30)

    private let job: String
    private let worker: String
    private let command: [String]
    private let reaper: ProcessReaper
    private let signals: SignalSource
    private var poller: Poller
    private var client: ClusterClient<CurlTransport>
    /// The termination signal that was received, if any.
    private var stopSignal: Int32?
    private var hasConnected = false

    /// Processes parts until the job is finished. Throws to exit with a nonzero exit code.
    static func run(
        _ job: String, worker: String, _ command: [String], _ connection: ClientOptions
    ) throws {
        let signals = try withSystemErrors("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try withSystemErrors("cannot create a poller") { () throws(SystemError) in try Poller() }
        try withSystemErrors("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 1, for: .read)
        }
        let reaper = try startReaper()
        var run = JobRun(
            job: job, worker: worker, command: command, reaper: reaper, signals: signals, poller: poller,
            client: try connection.client(waiting: .seconds(10)))
        let code = try run.work()
        if code != 0 { throw ExitCode(code) }
    }

    private init(
        job: String, worker: String, command: [String], reaper: ProcessReaper,
        signals: consuming SignalSource,
        poller: consuming Poller, client: ClusterClient<CurlTransport>
    ) {
        (self.job, self.worker, self.command) = (job, worker, command)
        self.reaper = reaper
        self.signals = signals
        self.poller = poller
        self.client = client
    }

    private mutating func work() throws -> Int32 {
        while true {
            // With an idempotency key, a retry recovers a claim whose response was lost.
            let key = "job-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
            var claim = ParleyRequest(
                "POST", ParleyRequest.path("/jobs", job, "/parts/claim"),
                query: [("worker", worker), ("wait", "2s")],
                headers: [("Idempotency-Key", key)])
            claim.isIdempotent = true
            let requestedAt: Instant = Clock.now()
            guard let response = try sendWithRetries(claim) else { return 128 + (stopSignal ?? SIGTERM) }
            switch response.status {
            case 200: try processPart(try ClaimedJobPart(response), since: requestedAt)
            case 204: handleSignals()
            case 409 where Problem(response).code == "grant_ended": handleSignals()
            default:
                let problem = Problem(response)
                guard problem.code == "job_finished" else { throw CommandFailure(.refused(problem)) }
                return try printFinishedJob()
            }
            if let stopSignal { return 128 + stopSignal }
        }
    }

    private mutating func printFinishedJob() throws -> Int32 {
        guard let response = try sendWithRetries(ParleyRequest("GET", ParleyRequest.path("/jobs", job)))
        else { return 128 + SIGTERM }
        guard response.status == 200 else { throw CommandFailure(.refused(Problem(response))) }
        printResponse(response.body)
        return try withClientErrors { () throws(ClientError) in try response.json() }.text("state")
            == "completed"
            ? 0 : 1
    }

    /// Retries a request until a node serves it. Returns nil if a termination signal arrives.
    private mutating func sendWithRetries(_ request: ParleyRequest) throws(CommandFailure) -> ParleyResponse?
    {
        let end = Clock.now() + Self.connectTimeout
        var outage = OutageReporter()
        while true {
            do throws(ClientError) {
                let response = try client.perform(request)
                if response.status == 429 { throw .refused(Problem(response)) }
                outage.succeeded()
                hasConnected = true
                return response
            } catch {
                handleSignals()
                if stopSignal != nil { return nil }
                guard hasConnected || Clock.now() < end else { throw CommandFailure(error) }
                outage.failed(error)
                pause(until: Clock.now() + .milliseconds(250))
            }
        }
    }

    /// Handles the pending signals.
    private mutating func handleSignals() {
        while let signal = signals.next() { if signal != .childEnded { stopSignal = signal.number } }
    }

    private mutating func pause(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
    }

    // MARK: - One part

    private func partRequest(_ part: ClaimedJobPart, _ rest: String, _ body: [UInt8] = []) -> ParleyRequest {
        var request = ParleyRequest(
            "POST", ParleyRequest.path("/jobs", job, "/parts/\(part.number)\(rest)"),
            query: [("token", "\(part.token)")], body: body)
        request.isIdempotent = true
        return request
    }

    /// Runs the command for a part, and reports the result.
    private mutating func processPart(_ part: ClaimedJobPart, since requestedAt: Instant) throws {
        let end = try runCommand(part, since: requestedAt)
        if stopSignal != nil {
            // Release this job part, so that another worker can claim it at once. If the request fails, the
            // claim expires by itself.
            _ = try? client.perform(partRequest(part, "/release"))
            return
        }
        guard let (termination, output) = end else { return }
        var failure: String?
        if termination != .exited(0) {
            failure = "\(command[0]) \(termination.description)"
        } else if output.isTruncated {
            failure = "the command's output is longer than \(TaskReport.maxResultBytes) bytes"
        } else {
            var text = output.suffix()
            while text.last == 10 { text.removeLast() }
            if let json = text.isEmpty ? Array("null".utf8) : JobSubcommand.json(text) {
                guard let response = try sendWithRetries(partRequest(part, "", json)) else { return }
                if response.status == 422 { failure = Problem(response).description }
            } else {
                failure = "the command's output is neither JSON nor text"
            }
        }
        guard let failure else { return }
        Terminal.write("parley: part \(part.number) of \(job) failed: \(failure)\n", to: STDERR_FILENO)
        _ = try sendWithRetries(partRequest(part, "/fail", failure.rawBytes))
    }

    /// Runs the command for one job part, and returns its termination status and output. Returns nil if
    /// the claim was lost, another worker completed the part or the job has finished.
    private mutating func runCommand(_ part: ClaimedJobPart, since requestedAt: Instant) throws
        -> (TerminationStatus, TailBuffer)?
    {
        var clock: ClaimClock = ClaimClock(HoldTiming(lifetime: part.timeout), since: requestedAt)
        while !clock.isConfirmed {
            pause(until: clock.renewAt)
            handleSignals()
            guard stopSignal == nil, heartbeatIfDue(part, &clock) else { return nil }
        }
        var process: TaskProcess
        do throws(SystemError) {
            process = try TaskProcess.start(
                command,
                environment: ChildEnvironment(
                    [("PARLEY_JOB", job), ("PARLEY_PART", "\(part.number)")], fencingToken: part.token,
                    endpoints: client.endpoints),
                payload: part.input, reaper: reaper, waking: poller)
        } catch {
            // The command can't run on this machine, so leave the part to other workers.
            _ = try? client.perform(partRequest(part, "/release"))
            throw CommandFailure(.failure, "\(command[0]): \(error)")
        }
        process.command.deadline = clock.deadline
        var isLost = false
        while true {
            pause(until: isLost ? process.command.killAt : min(process.command.killAt, clock.renewAt))
            handleSignals()
            process.transferData()
            if let termination = process.command.poll() {
                process.transferData()
                return isLost ? nil : (termination, process.output)
            }
            guard !isLost else { continue }
            isLost = !heartbeatIfDue(part, &clock)
            process.command.deadline = clock.deadline
            if !process.command.isStopping, isLost || stopSignal != nil {
                process.command.stop(after: HoldTiming.defaultGrace)
            }
        }
    }

    /// Returns false if the claim is lost or may be lost.
    private mutating func heartbeatIfDue(_ part: ClaimedJobPart, _ clock: inout ClaimClock) -> Bool {
        let requestedAt: Instant = Clock.now()
        if requestedAt >= clock.renewAt, requestedAt < clock.validUntil {
            let heartbeat: ParleyRequest = partRequest(part, "/heartbeat")
            let response: ParleyResponse? = try? client.renewing(within: clock.validUntil - requestedAt) {
                client throws(ClientError) in try client.perform(heartbeat)
            }
            switch response?.status ?? 503 {
            case 200: clock.recordHeartbeat(sentAt: requestedAt)
            case 404, 409: return false
            default: clock.retrySoon()
            }
        }
        return Clock.now() < clock.validUntil
    }
}
