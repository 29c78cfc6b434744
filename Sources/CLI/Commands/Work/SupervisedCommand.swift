import CLISupport
import Glibc
import Platform
import Primitives

/// A command that runs while this program holds a lock or a claim on a task. If the lock or claim is lost,
/// the command gets SIGTERM, and SIGKILL after the grace period.
///
/// If the command is stopped or killed, or has a ``deadline``, its descendants end with it.
struct SupervisedCommand {
    /// The time for background processes to end by themselves, such as a `tee` of the command's output.
    private static let drainTime: Instant.TimeAmount = .milliseconds(200)

    private let reaper: ProcessReaper
    private let number: Int32
    private var descendants: ProcessTree
    private let process: pid_t
    /// The target of signals: the command's process group if it has its own, otherwise its process.
    private let target: pid_t
    /// When all processes must have ended, because a successor may start. Each renewal postpones it.
    var deadline: Instant?
    private var graceEnd: Instant?
    private var wasSignaled = false
    private var wasKilled: Bool = false

    /// Whether ``stop(after:)`` has been called.
    var isStopping: Bool { graceEnd != nil }

    /// When to send SIGKILL. The caller must poll the command at that time.
    var killAt: Instant {
        guard let graceEnd, !wasKilled else { return .never }
        return min(graceEnd, deadline ?? .never)
    }

    /// Starts a command, which is looked up in `PATH`. `connect` sets up its file descriptors.
    init(
        _ arguments: [String], environment: ChildEnvironment, hasOwnGroup: Bool,
        reaper: ProcessReaper, connect: (inout posix_spawn_file_actions_t) -> Void = { _ in }
    ) throws(SystemError) {
        self.reaper = reaper
        let marker: String
        (number, marker) = try reaper.registerCommand()
        // The marker in this variable lets the reaper find the command's descendants. Supervised commands can
        // be nested, so append it to the inherited markers.
        var environment = environment
        let startedAt: Instant = Clock.now()
        environment.set(ProcessTree.variable, (Environment.process[ProcessTree.variable] ?? "") + marker)
        do throws(SystemError) {
            process = try Spawn.start(
                arguments[0], arguments, environment: environment.lines(), searchesPath: true,
                hasOwnGroup: hasOwnGroup, connect: connect)
        } catch {
            reaper.commandExited(number)
            throw error
        }
        reaper.commandStarted(number, process)
        descendants = ProcessTree([(process, marker)], startedAt: startedAt)
        target = hasOwnGroup ? -process : process
    }

    /// Forwards a signal, unless the command has already received it.
    mutating func forward(_ number: Int32, wasDelivered: Bool = false) {
        // SIGHUP does not count as a request to stop, because many programs reload their configuration on it.
        if number != SIGHUP {
            wasSignaled = true
            descendants.recordDescendants()
        }
        if !wasDelivered { kill(target, number) }
    }

    /// Sends SIGTERM, and schedules SIGKILL after `grace` or at the ``deadline``.
    mutating func stop(after grace: Instant.TimeAmount) {
        let now: Instant = Clock.now()
        graceEnd = now + grace
        // This process was paused, so a successor may already be running.
        if let deadline, deadline <= now { self.deadline = now + ProcessTree.gracePeriod }
        forward(SIGTERM)
    }

    /// Returns the command's termination status if it has exited; only one call returns it. With `waits`,
    /// blocks until the command exits.
    mutating func poll(waits: Bool = false) -> TerminationStatus? {
        if Clock.now() >= killAt {
            descendants.recordDescendants()
            kill(target, SIGKILL)
            descendants.terminate(by: .zero)
            wasKilled = true
        }
        guard let termination = TerminationStatus.reap(at: process, waits: waits) else { return nil }
        if case .killed = termination { wasSignaled = true }
        if wasSignaled || deadline != nil {
            descendants.terminate(after: wasSignaled ? .zero : Self.drainTime, by: deadline ?? .never)
        }
        reaper.commandExited(number)
        return termination
    }
}

/// Starts the ``ProcessReaper``.
func startReaper() throws(CommandFailure) -> ProcessReaper {
    try withSystemErrors("cannot start a process") { () throws(SystemError) in try ProcessReaper() }
}

extension SystemError {
    /// The exit code that a shell uses when it can't start a command.
    var shellExitCode: Int32 { code == ENOENT ? 127 : 126 }
}
