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
        var claimState = Claim(task, since: requestedAt)
        while true {
            if let reason = heartbeatIfDue(&claimState) {
                log("the claim on task \(task.id) was lost: \(reason)")
                return ExitStatus.lost.rawValue
            }
            if claimState.isConfirmed { break }
            pause(until: claimState.renewAt)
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
        var termination = process.command.poll()
        while termination == nil {
            let stopAt: Instant = process.command.isStopping ? process.command.killAt : control.graceEnd
            let next: Instant = isLost ? stopAt : min(stopAt, claimState.renewAt, claimState.deadline)
            // Check the command at least once a second, because the main thread, which relays SIGCHLD, may be
            // blocked in a request.
            pause(until: min(next, Clock.now() + .seconds(1)))
            process.transferData()
            termination = process.command.poll()
            guard termination == nil, !isLost else { continue }
            if let reason = heartbeatIfDue(&claimState) {
                log("the claim on task \(task.id) was lost: \(reason)")
                isLost = true
            }
            if !process.command.isStopping, isLost || control.graceEnd <= Clock.now() {
                process.command.stop(after: settings.grace)
            }
        }
        process.transferData()
        guard let termination, !isLost else { return ExitStatus.lost.rawValue }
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
        /// The time of the next heartbeat.
        var renewAt: Instant
        /// The time until which the claim is certain not to have expired, or when to give up confirming it.
        var validUntil: Instant
        /// False until the first heartbeat if the claim is provisional, or a long poll hides its age.
        var isConfirmed: Bool = true
        /// When the attempt reaches its time limit.
        let deadline: Instant
        var interval: Instant.TimeAmount {
            min(.milliseconds(Int(task.timeout.milliseconds / 3)), .seconds(10))
        }

        init(_ task: TaskClaim, since requestedAt: Instant) {
            self.task = task
            deadline = task.timeLimit.map { Clock.now() + $0 } ?? .never
            (renewAt, validUntil) = (requestedAt, requestedAt + task.timeout)
            renewAt = requestedAt + interval
            let now: Instant = Clock.now()
            guard task.needsIsolation || now >= renewAt else { return }
            isConfirmed = false
            renewAt = now
            validUntil = now + task.timeout
        }
    }

    /// Sends a heartbeat if one is due. Returns the reason if the claim is lost or may be lost.
    private mutating func heartbeatIfDue(_ claimState: inout Claim) -> String? {
        let requestedAt = Clock.now()
        if requestedAt >= claimState.deadline { return "it reached its time limit" }
        var reason = "no heartbeat reached a node in time"
        // The claim may already have expired, for example while the machine was suspended. Report it as lost
        // at once instead of waiting for the cluster.
        if requestedAt >= claimState.validUntil { return reason }
        if requestedAt >= claimState.renewAt {
            do throws(ClientError) {
                let end: Instant = min(claimState.validUntil, claimState.deadline, control.registeredUntil)
                try client.renewing(within: end - requestedAt) { client throws(ClientError) in
                    try client.report(.heartbeat, of: claimState.task, idempotencyKey: "")
                }
                claimState.validUntil = requestedAt + claimState.task.timeout
                claimState.renewAt = requestedAt + claimState.interval
                claimState.isConfirmed = true
            } catch {
                if case .refused(let problem) = error, problem.status != 429 { return "\(problem)" }
                reason = "\(error)"
                claimState.renewAt = Clock.now() + .milliseconds(200)
            }
        }
        return Clock.now() < min(claimState.validUntil, control.registeredUntil) ? nil : reason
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
