import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// A thread that runs one task at a time: it claims a task, runs the command, reports the outcome, and
/// repeats.
struct WorkerSlot: ~Copyable {
    /// The duration of one long poll for a task.
    private static let wait = Instant.Span.seconds(10)
    /// How long to keep retrying the report of an outcome once the worker is stopping.
    private static let patience = Instant.Span.seconds(5)

    private let control: WorkerControl
    private let wakeUp: WakeUp
    private var poller: Poller
    /// Claims tasks, from one node at a time.
    private var asker: ClusterClient<CurlTransport>
    private var place: Int
    /// Sends heartbeats and outcomes through any available node.
    private var client: ClusterClient<CurlTransport>

    private var settings: WorkerSettings { control.settings }

    /// Starts the thread with this number.
    static func start(_ number: Int, _ control: WorkerControl) throws(SystemError) {
        _ = try startThread(named: "worker-\(number + 1)", owning: control) { control in
            do throws(SystemError) {
                let poller = try Poller()
                try poller.add(control.wakeUps[number].bell.descriptor, token: 0, for: .read)
                var slot = WorkerSlot(number, control, poller)
                slot.run()
            } catch {
                control.stop(
                    .init(message: "cannot create a poller: \(error)", code: ExitStatus.failure.rawValue))
            }
            control.leave()
        }
    }

    private init(_ number: Int, _ control: WorkerControl, _ poller: consuming Poller) {
        self.control = control
        wakeUp = control.wakeUps[number]
        self.poller = poller
        let endpoints = control.settings.endpoints
        asker = ClusterClient(
            endpoints: endpoints, timeout: Self.wait + .seconds(3), carrier: CurlTransport())
        client = ClusterClient(endpoints: endpoints, timeout: .seconds(5), carrier: CurlTransport())
        place = number % endpoints.count
    }

    private mutating func run() {
        while control.mayClaim() {
            do throws(CommandFailure) {
                guard let (task, asked) = try claim() else { return }
                control.begin()
                control.end(work(on: task, since: asked))
            } catch { return control.stop(.init(message: error.message, code: error.code.rawValue)) }
        }
    }

    private mutating func pause(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
        wakeUp.bell.silence()
    }

    /// Returns a new idempotency key.
    private func newKey() -> String {
        "worker-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
    }

    private func tell(_ text: String) { Terminal.write("parley: \(text)\n", to: STDERR_FILENO) }

    // MARK: Claiming

    /// Returns the next task and the earliest time at which its claim can have started; nil if the worker is
    /// stopping or idle.
    private mutating func claim() throws(CommandFailure) -> (TaskHandout, since: Instant)? {
        let end = settings.idle.map { Clock.now() + $0 } ?? .never
        while !control.isStopping {
            let (asked, key) = (Clock.now(), newKey())
            let wait = end == .never ? Self.wait : min(Self.wait, max(.zero, end - asked))
            // Keep the same key until a node responds, because a task may already have been claimed.
            while true {
                switch try ask(wait, key) {
                case .task(let task): return (task, asked)
                case .none where Clock.now() >= end: return nil
                case .none: break
                case .open:
                    place = (place + 1) % settings.endpoints.count
                    if control.isStopping { return nil }
                    pause(until: Clock.now() + .milliseconds(100))
                    continue
                }
                break
            }
        }
        return nil
    }

    private mutating func ask(_ wait: Instant.Span, _ key: String) throws(CommandFailure) -> TaskAnswer {
        let (name, kinds) = (settings.name, settings.kinds)
        let endpoint = asker.endpoints[place]
        return try calling { () throws(ClientError) in
            try asker.claimTask(for: name, kinds: kinds, wait: wait, key: key, at: endpoint)
        }
    }

    // MARK: Working

    /// Runs the command and reports the outcome. Returns its shell exit code, or nil if it did not run to
    /// completion.
    private mutating func work(on task: TaskHandout, since asked: Instant) -> Int32? {
        var hold = Hold(task, since: asked)
        client.timeout = min(max(hold.interval, .milliseconds(200)), .seconds(5))
        // If the response was delayed, the claim may already have expired.
        if let reason = keep(&hold) {
            tell("\(task.id) was lost: \(reason)")
            return ExitStatus.lost.rawValue
        }
        let variables = [
            ("PARLEY_TASK_ID", task.id), ("PARLEY_TASK_KIND", task.kind),
            ("PARLEY_TASK_ATTEMPT", "\(task.attempt)"), ("PARLEY_TASK_TOKEN", "\(task.token)"),
            ("PARLEY_TASK_MAX_ATTEMPTS", "\(task.maximumAttempts)"),
        ]
        do throws(SystemError) {
            var process = try TaskProcess.start(
                settings.command, environment: ChildEnvironment(variables, endpoints: settings.endpoints),
                payload: task.payload, guardian: control.guardian, waking: poller)
            return follow(&process, &hold)
        } catch {
            // The command would fail to start for every other task too.
            _ = report(.release, of: task)
            control.stop(.init(message: "\(settings.command[0]): \(error)", code: error.shellCode))
            return nil
        }
    }

    private mutating func follow(_ process: inout TaskProcess, _ hold: inout Hold) -> Int32? {
        let task = hold.task
        var isLost = false
        var ending = process.command.look()
        while ending == nil {
            let next = process.command.isStopping ? process.command.killAt : hold.renewAt
            // Poll at least once a second: the thread that handles SIGCHLD may be blocked in a request.
            pause(until: min(next, Clock.now() + .seconds(1)))
            process.move()
            ending = process.command.look()
            guard ending == nil, !process.command.isStopping else { continue }
            if control.isStopping {
                process.command.stop(after: settings.grace)
            } else if let reason = keep(&hold) {
                tell("\(task.id) was lost: \(reason)")
                isLost = true
                process.command.stop(after: settings.grace)
            }
        }
        process.move()
        guard let ending, !isLost else { return ExitStatus.lost.rawValue }
        if process.command.isStopping {
            _ = report(.release, of: task)
            return nil
        }
        if ending == .exited(0) {
            if process.output.isCut {
                tell("\(task.id): the result is the last \(TaskReport.resultBytes) bytes of the output")
            }
            return report(.complete(process.output.end()), of: task) ? 0 : ExitStatus.lost.rawValue
        }
        var reason = Array("\(ending.description)\n".utf8)
        reason += process.errors.end(TaskReport.reasonBytes - reason.count)
        tell("\(task.id) \(ending.description)")
        return report(.fail(reason), of: task) ? ending.shellCode : ExitStatus.lost.rawValue
    }

    // MARK: Reporting

    /// The local view of a task's claim.
    private struct Hold {
        let task: TaskHandout
        /// The time of the next heartbeat.
        var renewAt: Instant
        /// The time until which the claim is certain not to have expired.
        var safeUntil: Instant
        var interval: Instant.Span { min(.milliseconds(Int(task.timeout.milliseconds / 3)), .seconds(10)) }

        init(_ task: TaskHandout, since asked: Instant) {
            self.task = task
            (renewAt, safeUntil) = (asked, asked + task.timeout)
            renewAt = asked + interval
        }
    }

    /// Sends a heartbeat if one is due. Returns the reason if the claim is lost or may be lost.
    private mutating func keep(_ hold: inout Hold) -> String? {
        let asked = Clock.now()
        var reason = "no heartbeat reached a node in time"
        // After a long pause, such as a suspended machine, stop without contacting the cluster first.
        if asked >= hold.safeUntil { return reason }
        if asked >= hold.renewAt {
            do throws(ClientError) {
                try client.report(.heartbeat, of: hold.task, key: "")
                hold.safeUntil = asked + hold.task.timeout
                hold.renewAt = asked + hold.interval
            } catch {
                if case .refused(let problem) = error, problem.status != 429 { return "\(problem)" }
                reason = "\(error)"
                hold.renewAt = Clock.now() + .milliseconds(200)
            }
        }
        return Clock.now() < min(hold.safeUntil, control.knownUntil) ? nil : reason
    }

    /// Reports a task's outcome, retrying until a node accepts it. Returns false if it is rejected or the
    /// retries time out.
    private mutating func report(_ report: TaskReport, of task: TaskHandout) -> Bool {
        let key = newKey()
        var end = Instant.never
        while true {
            do throws(ClientError) {
                try client.report(report, of: task, key: key)
                return true
            } catch {
                if case .refused(let problem) = error, problem.status != 429 {
                    tell("\(task.id): the outcome was rejected: \(problem)")
                    return false
                }
                if control.isStopping, end == .never { end = Clock.now() + Self.patience }
                guard Clock.now() < end else {
                    tell("\(task.id) becomes ready again when its claim expires: \(error)")
                    return false
                }
                pause(until: Clock.now() + .milliseconds(200))
            }
        }
    }
}
