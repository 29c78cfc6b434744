import CLISupport
import ParleyClient
import Platform
import Primitives
import Synchronization

/// A worker's command-line settings.
struct WorkerSettings: Sendable {
    /// The command to run for each task.
    var command: [String]
    var name: String
    /// The task kinds to claim; empty for all.
    var kinds: [String]
    /// The worker's labels, which tasks may require.
    var labels: [String]
    /// The number of concurrent tasks.
    var parallel: Int
    /// How long the registration lasts without renewal.
    var timeToLive: Instant.TimeAmount
    /// The time for commands to finish when the worker stops, and again between SIGTERM and SIGKILL.
    var grace: Instant.TimeAmount
    /// The number of tasks after which the worker exits; nil for no limit.
    var maxTasks: Int?
    /// Whether the worker runs one task and exits with its command's exit code.
    var isOnce: Bool
    /// The idle time after which the worker exits; nil for no limit.
    var idleTimeout: Instant.TimeAmount?
    var endpoints: [Endpoint]
    /// The exit codes after which a task is not retried.
    var finalExitCodes: [Int32] = []

    /// The timing of the registration.
    var timing: HoldTiming { HoldTiming(lifetime: timeToLive, grace: grace) }
}

/// Wakes a waiting thread.
final class WakeUp: Sendable {
    let event: EventFD
    init() throws(SystemError) { event = try EventFD() }
}

/// The state shared by a worker's threads: one handles signals, and one runs each concurrent task.
final class WorkerControl: Sendable {
    /// A fatal error and its exit code.
    struct Failure {
        var message: String
        var code: Int32
    }

    private struct State {
        /// The number of tasks that the worker may still claim before it reaches its task limit.
        var remaining: Int
        /// The number of running task threads.
        var threads: Int
        var graceEnd: Instant = .never
        var isStopping: Bool { graceEnd != .never }
        var failure: Failure?
        var code: Int32?
        var registeredAt: Instant = .zero
    }

    let settings: WorkerSettings
    let isolation: TaskIsolation = TaskIsolation()
    /// Terminates the worker's commands if this process is killed.
    let reaper: ProcessReaper
    /// Wakes the signal-handling thread.
    let wakeUp: WakeUp
    /// One wake-up signal for each task thread, indexed by thread number.
    let wakeUps: [WakeUp]
    private let state: Mutex<State>

    init(_ settings: WorkerSettings) throws(SystemError) {
        self.settings = settings
        reaper = try ProcessReaper()
        wakeUp = try WakeUp()
        var wakeUps: [WakeUp] = []
        for _ in 0..<settings.parallel { wakeUps.append(try WakeUp()) }
        self.wakeUps = wakeUps
        state = Mutex(State(remaining: settings.maxTasks ?? .max, threads: settings.parallel))
    }

    /// Whether the worker has stopped starting tasks.
    var isStopping: Bool { state.withLock { $0.isStopping } }
    /// When the commands that still run are terminated.
    var graceEnd: Instant { state.withLock { $0.graceEnd } }
    /// Whether all task threads have exited.
    var haveThreadsExited: Bool { state.withLock { $0.threads == 0 } }
    /// The shell exit code of the last command; nil if none has run.
    var code: Int32? { state.withLock { $0.code } }
    /// The fatal error, if any.
    var failure: Failure? { state.withLock { $0.failure } }

    /// When the last successful registration was sent. The worker's claims end when that expires.
    var registeredAt: Instant {
        get { state.withLock { $0.registeredAt } }
        set { state.withLock { $0.registeredAt = newValue } }
    }

    /// When the registration counts as lost.
    var registeredUntil: Instant { registeredAt + settings.timing.validity }

    /// Counts one task against the worker's task limit. Returns false if the thread must not claim another
    /// task.
    func reserveTask() -> Bool {
        state.withLock { state in
            guard !state.isStopping, state.remaining > 0 else { return false }
            state.remaining -= 1
            return true
        }
    }

    func cancelReservation() { state.withLock { $0.remaining += 1 } }

    /// Records that a thread has finished its task.
    func taskFinished(_ code: Int32?) {
        state.withLock { $0.code = code ?? $0.code }
    }

    /// Records that a thread has exited.
    func threadExited() {
        state.withLock { $0.threads -= 1 }
        wakeUp.event.signal()
    }

    /// Stops claiming tasks. A failure ends the running commands without a grace period.
    func stop(_ failure: Failure? = nil) {
        state.withLock { state in
            state.graceEnd = min(state.graceEnd, Clock.now() + (failure == nil ? settings.grace : .zero))
            state.failure = state.failure ?? failure
        }
        wakeUp.event.signal()
        wakeAll()
    }

    /// Wakes all task threads, so that each checks whether its command has exited.
    func wakeAll() {
        for wakeUp in wakeUps { wakeUp.event.signal() }
    }
}
