import CLISupport
import ParleyClient
import Platform
import Primitives
import Synchronization

/// What a worker was told on the command line.
struct WorkerSettings: Sendable {
    /// What is run for each task.
    var command: [String]
    /// The worker's name.
    var name: String
    /// The kinds of its tasks; none: all.
    var kinds: [String]
    /// What it can.
    var labels: [String]
    /// How many tasks it has at a time.
    var parallel: Int
    /// For how long it is known after its last sign of life.
    var timeToLive: Instant.Span
    /// From SIGTERM to SIGKILL.
    var grace: Instant.Span
    /// After so many tasks it ends; nil: never.
    var most: Int?
    /// Whether it ends as its only command does.
    var isOnce: Bool
    /// It ends when there was no task for so long; nil: never.
    var idle: Instant.Span?
    /// The nodes.
    var endpoints: [Endpoint]
}

/// What wakes a thread that waits.
final class WakeUp: Sendable {
    let bell: Bell
    init() throws(SystemError) { bell = try Bell() }
}

/// What the threads of a worker know of each other: one that hears signals, and one for each task that may
/// run at a time.
final class WorkerControl: Sendable {
    /// Why a worker can't go on, and with what exit code it ends.
    struct Failure {
        var message: String
        var code: Int32
    }

    private struct State {
        /// How many tasks may still be claimed.
        var left: Int
        /// How many threads go on.
        var threads: Int
        /// How many have a task.
        var busy = 0
        var isStopping = false
        var failure: Failure?
        var code: Int32?
        /// Until when it is certain that the worker is known.
        var knownUntil = Instant.zero
    }

    let settings: WorkerSettings
    /// Ends what was started here if this process is killed.
    let guardian: Guardian
    /// For the thread that hears signals.
    let wakeUp: WakeUp
    /// For the others, by their numbers.
    let wakeUps: [WakeUp]
    private let state: Mutex<State>

    init(_ settings: WorkerSettings) throws(SystemError) {
        self.settings = settings
        guardian = try Guardian()
        wakeUp = try WakeUp()
        var wakeUps: [WakeUp] = []
        for _ in 0..<settings.parallel { wakeUps.append(try WakeUp()) }
        self.wakeUps = wakeUps
        state = Mutex(State(left: settings.most ?? .max, threads: settings.parallel))
    }

    /// Whether nothing more is to be begun.
    var isStopping: Bool { state.withLock { $0.isStopping } }
    /// Whether every task was seen to. There may still be threads that ask for one.
    var isOver: Bool { state.withLock { $0.threads == 0 || $0.isStopping && $0.busy == 0 } }
    /// Whether no thread goes on.
    var isQuiet: Bool { state.withLock { $0.threads == 0 } }
    /// How the last command ended, as a shell tells it; nil if there was none.
    var code: Int32? { state.withLock { $0.code } }
    /// Why it can't go on.
    var failure: Failure? { state.withLock { $0.failure } }

    /// Until when it is certain that the worker is known: without that its claims end.
    var knownUntil: Instant {
        get { state.withLock { $0.knownUntil } }
        set { state.withLock { $0.knownUntil = newValue } }
    }

    /// Whether a thread may ask for one more task.
    func mayClaim() -> Bool {
        state.withLock { state in
            guard !state.isStopping, state.left > 0 else { return false }
            state.left -= 1
            return true
        }
    }

    /// A thread has a task.
    func begin() { state.withLock { $0.busy += 1 } }

    /// A thread has seen to its task.
    func end(_ code: Int32?) {
        state.withLock { state in
            state.busy -= 1
            state.code = code ?? state.code
        }
        wakeUp.bell.ring()
    }

    /// A thread ends.
    func leave() {
        state.withLock { $0.threads -= 1 }
        wakeUp.bell.ring()
    }

    /// Nothing more is begun, and what runs is stopped.
    func stop(_ failure: Failure? = nil) {
        state.withLock { state in
            state.isStopping = true
            state.failure = state.failure ?? failure
        }
        wakeUp.bell.ring()
        wakeAll()
    }

    /// A command may have ended: all look whether it was theirs.
    func wakeAll() {
        for wakeUp in wakeUps { wakeUp.bell.ring() }
    }
}
