import CLISupport
import Glibc
import Platform
import Primitives

/// A command that runs for as long as something is held, and is stopped when that is lost: it gets SIGTERM,
/// and SIGKILL when its grace is over.
///
/// When it was stopped, or killed, whatever it started ends with it; when it ended by itself, what it left in
/// the background stays.
struct StartedCommand {
    private let guardian: Guardian
    private let number: Int32
    private var descendants: ProcessTree
    private let process: pid_t
    /// Whom signals go to: its process group, if it has one of its own.
    private let target: pid_t
    /// When it is killed: to be looked at then.
    private(set) var killAt = Instant.never
    /// Whether it was told to stop.
    private(set) var isStopping = false
    private var wasAskedToEnd = false

    /// Starts a command, which is looked up in `PATH`. Before it runs, `connect` is
    /// done to its descriptors.
    init(
        _ words: [String], environment: ChildEnvironment, hasOwnGroup: Bool,
        guardian: Guardian, connect: (inout posix_spawn_file_actions_t) -> Void = { _ in }
    ) throws(SystemError) {
        self.guardian = guardian
        let mark: String
        (number, mark) = try guardian.expect()
        // A command may itself run others in this way, and belongs to both.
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

    /// Passes a signal on, unless the command has heard it already.
    mutating func pass(_ number: Int32, wasHeard: Bool = false) {
        // Many take SIGHUP for a wish to read their settings again.
        if number != SIGHUP {
            wasAskedToEnd = true
            descendants.note()
        }
        if !wasHeard { kill(target, number) }
    }

    /// Asks it to end, and ends it if it has not done so after `grace`.
    mutating func stop(after grace: Instant.Span) {
        isStopping = true
        killAt = Clock.now() + grace
        pass(SIGTERM)
    }

    /// How it ended, told once; nil while it runs, unless this waits for its end.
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

/// See ``Guardian``.
func startGuardian() throws(CommandFailure) -> Guardian {
    try system("cannot start a process") { () throws(SystemError) in try Guardian() }
}

extension SystemError {
    /// The exit code with which a shell says that it could not start a command.
    var shellCode: Int32 { code == ENOENT ? 127 : 126 }
}
