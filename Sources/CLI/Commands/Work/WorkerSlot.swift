import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// A thread that runs one task at a time: it claims a task, runs the command, reports the outcome, and
/// repeats.
struct WorkerSlot: ~Copyable {
    /// The duration of one long poll for a task, which delays the exit of an idle worker.
    private static let wait = Instant.TimeAmount.seconds(3)
    /// How long to keep retrying the report of an outcome once the worker is stopping.
    private static let shutdownTimeout = Instant.TimeAmount.seconds(5)

    private let control: WorkerControl
    private let wakeUp: WakeUp
    private var poller: Poller
    /// The client for claiming tasks. It talks to one node at a time.
    private var claimClient: ClusterClient<CurlTransport>
    private var endpointIndex: Int
    /// Sends heartbeats and outcomes through any available node.
    private var client: ClusterClient<CurlTransport>

    private var settings: WorkerSettings { control.settings }

    /// Starts the thread with this number.
    static func start(_ number: Int, _ control: WorkerControl) throws(SystemError) {
        _ = try startThread(named: "worker-\(number + 1)", owning: control) { control in
            do throws(SystemError) {
                let poller = try Poller()
                try poller.add(control.wakeUps[number].event.descriptor, token: 0, for: .read)
                var slot = WorkerSlot(number, control, poller)
                slot.run()
            } catch {
                control.stop(
                    .init(message: "cannot create a poller: \(error)", code: ExitStatus.failure.rawValue))
            }
            control.threadExited()
        }
    }

    private init(_ number: Int, _ control: WorkerControl, _ poller: consuming Poller) {
        self.control = control
        wakeUp = control.wakeUps[number]
        self.poller = poller
        let endpoints = control.settings.endpoints
        claimClient = ClusterClient(
            endpoints: endpoints, timeout: Self.wait + .seconds(3), transport: CurlTransport())
        client = ClusterClient(endpoints: endpoints, timeout: .seconds(5), transport: CurlTransport())
        endpointIndex = number % endpoints.count
    }

    private mutating func run() {
        while control.reserveTask() {
            while !control.isolation.enter() {
                pause(until: Clock.now() + .milliseconds(TaskIsolation.pollMilliseconds))
            }
            defer { control.isolation.leave() }
            do throws(CommandFailure) {
                guard let (task, requestedAt) = try claim() else { return }
                guard !control.isStopping else { return _ = report(.release, of: task) }
                guard control.isolation.admit(needsIsolation: task.needsIsolation) else {
                    _ = report(.release, of: task)
                    control.cancelReservation()
                    continue
                }
                control.taskFinished(work(on: task, since: requestedAt))
                if task.needsIsolation { control.isolation.finishIsolatedTask() }
            } catch { return control.stop(.init(message: error.message, code: error.code.rawValue)) }
        }
    }

    private mutating func pause(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
        wakeUp.event.reset()
    }

    /// Returns a new idempotency key.
    private func newIdempotencyKey() -> String {
        "worker-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
    }

    private func log(_ text: String) { Terminal.write("parley: \(text)\n", to: STDERR_FILENO) }

    // MARK: Claiming

    /// Claims the next task. Returns the task and a lower bound on when the claim began, or nil if the worker
    /// is stopping or its idle timeout has passed.
    private mutating func claim() throws(CommandFailure) -> (TaskClaim, since: Instant)? {
        let end = settings.idleTimeout.map { Clock.now() + $0 } ?? .never
        while !control.isStopping {
            let (requestedAt, key) = (Clock.now(), newIdempotencyKey())
            let wait = end == .never ? Self.wait : min(Self.wait, max(.zero, end - requestedAt))
            // Reuse the idempotency key until a node responds, because an unanswered request may already have
            // claimed a task.
            while true {
                switch try requestTask(wait, key) {
                case .task(let task): return (task, requestedAt)
                case .none where Clock.now() >= end: return nil
                case .none: break
                case .open:
                    endpointIndex = (endpointIndex + 1) % settings.endpoints.count
                    if control.isStopping { return nil }
                    pause(until: Clock.now() + .milliseconds(100))
                    continue
                }
                break
            }
        }
        return nil
    }

    private mutating func requestTask(_ wait: Instant.TimeAmount, _ key: String) throws(CommandFailure)
        -> TaskClaimResult
    {
        let (name, kinds) = (settings.name, settings.kinds)
        let endpoint = claimClient.endpoints[endpointIndex]
        return try withClientErrors { () throws(ClientError) in
            try claimClient.claimTask(
                for: name, kinds: kinds, wait: wait,
                headers: [("Idempotency-Key", key), TaskIsolation.claimHeader], at: endpoint)
        }
    }

    // MARK: Working

    /// Runs the command and reports the outcome. Returns its shell exit code, or nil if it did not run to
    /// completion.
    private mutating func work(on task: TaskClaim, since requestedAt: Instant) -> Int32? {
        var claimState = Claim(task, since: requestedAt, grace: settings.grace)
        while true {
            if let reason = heartbeatIfDue(&claimState) {
                log("the claim on task \(task.id) was lost: \(reason)")
                return ExitStatus.lost.rawValue
            }
            if claimState.clock.isConfirmed { break }
            pause(until: claimState.clock.renewAt)
            if control.isStopping {
                _ = report(.release, of: task)
                return nil
            }
        }
        var variables = [
            ("PARLEY_TASK_ID", task.id), ("PARLEY_TASK_KIND", task.kind),
            ("PARLEY_TASK_ATTEMPT", "\(task.attempt)"), ("PARLEY_TASK_TOKEN", "\(task.token)"),
            ("PARLEY_TASK_MAX_ATTEMPTS", "\(task.maximumAttempts)"),
        ]
        if let traceparent = task.traceparent { variables.append(("TRACEPARENT", traceparent)) }
        do throws(SystemError) {
            var process = try TaskProcess.start(
                settings.command, environment: ChildEnvironment(variables, endpoints: settings.endpoints),
                payload: task.payload, reaper: control.reaper, waking: poller)
            return supervise(&process, &claimState)
        } catch {
            // Release the task and stop the worker: the command would fail to start for every other task too.
            _ = report(.release, of: task)
            control.stop(.init(message: "\(settings.command[0]): \(error)", code: error.shellExitCode))
            return nil
        }
    }

    private mutating func supervise(_ process: inout TaskProcess, _ claimState: inout Claim) -> Int32? {
        let task = claimState.task
        var isLost = false
        process.command.deadline = deadline(of: claimState)
        var termination = process.command.poll()
        while termination == nil {
            let stopAt: Instant = process.command.isStopping ? process.command.killAt : control.graceEnd
            let next: Instant =
                isLost ? stopAt : min(stopAt, claimState.clock.renewAt, validUntil(of: claimState))
            // Check the command at least once a second, because the main thread, which relays SIGCHLD, may be
            // blocked in a request.
            pause(until: min(next, Clock.now() + .seconds(1)))
            process.transferData()
            termination = process.command.poll()
            guard termination == nil, !isLost else { continue }
            let loss: String? = heartbeatIfDue(&claimState)
            isLost = loss != nil
            process.command.deadline = deadline(of: claimState)
            if !process.command.isStopping, isLost || control.graceEnd <= Clock.now() {
                process.command.stop(after: settings.grace)
            }
            if let loss { log("the claim on task \(task.id) was lost: \(loss)") }
        }
        process.transferData()
        guard let termination, !isLost else {
            // The task of a removed worker need not wait for its claim to expire.
            if claimState.wasRejected {
                let key: String = newIdempotencyKey()
                try? client.report(.release, of: task, idempotencyKey: key)
            }
            return ExitStatus.lost.rawValue
        }
        // A service manager may signal the commands along with the worker.
        if process.command.isStopping || control.isStopping && termination.shellExitCode == 128 + SIGTERM {
            _ = report(.release, of: task)
            return nil
        }
        if termination == .exited(0) {
            if process.output.isTruncated {
                let reason: String = "the output exceeds the \(TaskReport.maxResultBytes) bytes of a result"
                log("task \(task.id): \(reason)")
                return
                    (report(.fail(Array(reason.utf8)), of: task, isFinal: true) ? ExitStatus.failure : .lost)
                    .rawValue
            }
            return report(.complete(process.output.suffix()), of: task) ? 0 : ExitStatus.lost.rawValue
        }
        var reason = Array("\(termination.description)\n".utf8)
        reason += process.errors.suffix(TaskReport.maxReasonBytes - reason.count)
        log("\(task.id) \(termination.description)")
        let isFinal: Bool = settings.finalExitCodes.contains(termination.shellExitCode)
        return report(.fail(reason), of: task, isFinal: isFinal)
            ? termination.shellExitCode : ExitStatus.lost.rawValue
    }

    // MARK: Reporting

    /// The local view of a task's claim.
    private struct Claim {
        let task: TaskClaim
        var clock: ClaimClock
        /// When the time limit asks the command to stop, and when it must have ended.
        let limit: (stopAt: Instant, deadline: Instant)
        var wasRejected: Bool = false

        init(_ task: TaskClaim, since requestedAt: Instant, grace: Instant.TimeAmount) {
            self.task = task
            clock = ClaimClock(
                HoldTiming(lifetime: task.timeout, grace: grace), since: requestedAt,
                isProvisional: task.needsIsolation)
            if let timeLimit = task.timeLimit {
                let timing: HoldTiming = HoldTiming(lifetime: timeLimit, grace: grace)
                limit = (Clock.now() + timing.validity, Clock.now() + timing.deadline)
            } else {
                limit = (.never, .never)
            }
        }
    }

    /// Returns when a claim counts as lost.
    private func validUntil(of claim: Claim) -> Instant {
        min(claim.clock.validUntil, claim.limit.stopAt, control.registeredUntil)
    }

    /// Returns when a claim's command must have ended.
    private func deadline(of claim: Claim) -> Instant {
        min(claim.clock.deadline, claim.limit.deadline, control.registeredAt + settings.timing.deadline)
    }

    /// Sends a heartbeat if one is due. Returns the reason if the claim is lost or may be lost.
    private mutating func heartbeatIfDue(_ claimState: inout Claim) -> String? {
        let requestedAt = Clock.now()
        let (task, end): (TaskClaim, Instant) = (claimState.task, validUntil(of: claimState))
        var reason = "no heartbeat reached a node in time"
        // The claim may already have expired, for example while the machine was suspended. Report it as lost
        // at once instead of waiting for the cluster.
        if requestedAt < end, requestedAt >= claimState.clock.renewAt {
            do throws(ClientError) {
                try client.renewing(within: end - requestedAt) { client throws(ClientError) in
                    try client.report(.heartbeat, of: task, idempotencyKey: "")
                }
                claimState.clock.recordHeartbeat(sentAt: requestedAt)
            } catch {
                if case .refused(let problem) = error, problem.status != 429 {
                    claimState.wasRejected = true
                    return "\(problem)"
                }
                reason = "\(error)"
                claimState.clock.retrySoon()
            }
        }
        if Clock.now() >= claimState.limit.stopAt { return "it reached its time limit" }
        return Clock.now() < validUntil(of: claimState) ? nil : reason
    }

    /// Reports a task's outcome, retrying until a node accepts it. Returns false if it is rejected or the
    /// retries time out.
    private mutating func report(_ report: TaskReport, of task: TaskClaim, isFinal: Bool = false) -> Bool {
        let key = newIdempotencyKey()
        var end = Instant.never
        while true {
            do throws(ClientError) {
                // The last heartbeat has left the claim at least this much time.
                let left: Instant.TimeAmount = .milliseconds(Int(task.timeout.milliseconds * 2 / 3))
                try client.renewing(within: control.isStopping ? min(left, Self.shutdownTimeout) : left) {
                    client throws(ClientError) in
                    try client.report(report, of: task, isFinal: isFinal, idempotencyKey: key)
                }
                return true
            } catch {
                if case .refused(let problem) = error, problem.status != 429 {
                    log("\(task.id): the outcome was rejected: \(problem)")
                    return false
                }
                if control.isStopping, end == .never { end = Clock.now() + Self.shutdownTimeout }
                guard Clock.now() < end else {
                    log(
                        """
                        could not report the outcome of task \(task.id): \(error); the task becomes ready \
                        again when its claim expires
                        """
                    )
                    return false
                }
                pause(until: Clock.now() + .milliseconds(200))
            }
        }
    }
}
