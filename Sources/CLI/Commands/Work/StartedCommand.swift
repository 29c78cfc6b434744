import CLISupport
import Glibc
import Platform
import Primitives

/// A command that runs while a lock or claim is held. If that is lost, the command gets SIGTERM, and SIGKILL
/// after the grace period.
///
/// If the command is stopped or killed, its descendants are terminated too. If it exits by itself, its
/// background processes keep running.
struct StartedCommand {
    private let guardian: Guardian
    private let number: Int32
    private var descendants: ProcessTree
    private let process: pid_t
    /// The target of signals: the command's process group if it has its own, otherwise its process.
    private let target: pid_t
    /// When to send SIGKILL. The caller must poll the command at that time.
    private(set) var killAt = Instant.never
    /// Whether ``stop(after:)`` has been called.
    private(set) var isStopping = false
    private var wasAskedToEnd = false

    /// Starts a command, which is looked up in `PATH`. `connect` sets up its file descriptors.
    init(
        _ words: [String], environment: ChildEnvironment, hasOwnGroup: Bool,
        guardian: Guardian, connect: (inout posix_spawn_file_actions_t) -> Void = { _ in }
    ) throws(SystemError) {
        self.guardian = guardian
        let mark: String
        (number, mark) = try guardian.expect()
        // Commands can be nested, so append this marker to the inherited ones.
        var environment = environment
        environment.set(ProcessTree.variable, (Environment.process[ProcessTree.variable] ?? "") + mark)
        do throws(SystemError) {
            process = try Spawn.start(
                words[0], words, environment: environment.lines(), searchesPath: true,
                hasOwnGroup: hasOwnGroup, connect: connect)
        } catch {
            guardian.ended(number)
            throw error
        }
        guardian.began(number, process)
        descendants = ProcessTree([(process, mark)])
        target = hasOwnGroup ? -process : process
    }

    /// Forwards a signal, unless the command has already received it.
    mutating func pass(_ number: Int32, wasHeard: Bool = false) {
        // Many programs treat SIGHUP as a request to reload their configuration.
        if number != SIGHUP {
            wasAskedToEnd = true
            descendants.note()
        }
        if !wasHeard { kill(target, number) }
    }

    /// Sends SIGTERM, and schedules SIGKILL after `grace`.
    mutating func stop(after grace: Instant.Span) {
        isStopping = true
        killAt = Clock.now() + grace
        pass(SIGTERM)
    }

    /// Returns the termination status, once. Returns nil while the command runs, unless `waits` is set.
    mutating func look(waits: Bool = false) -> Ending? {
        if let ending = Ending.look(at: process, waits: waits) {
            var wasKilled = false
            if case .killed = ending { wasKilled = true }
            if wasAskedToEnd || wasKilled { descendants.end() }
            guardian.ended(number)
            return ending
        }
        if Clock.now() >= killAt {
            kill(target, SIGKILL)
            killAt = .never
        }
        return nil
    }
}

/// Starts the ``ProcessReaper``.
func startGuardian() throws(CommandFailure) -> Guardian {
    try system("cannot start a process") { () throws(SystemError) in try Guardian() }
}

extension SystemError {
    /// The exit code that a shell uses when it can't start a command.
    var shellCode: Int32 { code == ENOENT ? 127 : 126 }
}
