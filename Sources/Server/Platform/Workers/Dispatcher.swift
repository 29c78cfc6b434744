import Primitives
import Synchronization

/// Starts, wakes and runs a pool's threads.
///
/// A step may block for any time. So a thread that begins one first calls another thread, unless an idle one
/// will wake in time for the next step anyway.
final class Dispatcher: Sendable {
    private final class PoolThread: Sendable {
        let wakeup: EventFD

        init() throws(SystemError) { wakeup = try EventFD() }
    }

    /// How to get a further thread. It is done after the lock has been released.
    private enum Call {
        case wake(PoolThread)
        case start
    }

    private enum Assignment {
        case step(WorkerHandle)
        case wait(until: Instant)
        case exit
    }

    private struct State {
        let maxThreads: Int
        var queue: RunQueue
        /// The most recently used thread is last and is woken first, because its caches are warm.
        var idle: [(thread: PoolThread, until: Instant)] = []
        var threadCount: Int = 1
        /// Whether a called thread has yet to look at the queue. It will call the next one if necessary.
        var isCalling: Bool = true
        var isClosed: Bool = false

        private var isDone: Bool { isClosed && queue.workerCount == 0 }

        /// When the next step is due; `.never` if an idle thread will wake by then.
        private var unattendedDeadline: Instant {
            let deadline: Instant = queue.deadline
            return idle.contains { $0.until <= deadline } ? .never : deadline
        }

        mutating func callIfNeeded() -> Call? {
            guard !isCalling, isDone || unattendedDeadline != .never else { return nil }
            if let sleeper = idle.popLast() {
                isCalling = true
                return .wake(sleeper.thread)
            }
            guard threadCount < min(maxThreads, queue.workerCount) else { return nil }
            threadCount += 1
            isCalling = true
            return .start
        }

        /// Records that a thread has started or woken.
        mutating func arrive(_ thread: PoolThread) {
            if let index = idle.firstIndex(where: { $0.thread === thread }) {
                idle.remove(at: index)
            } else {
                invariant(isCalling, "a thread left the idle list without a call")
                isCalling = false
            }
        }

        mutating func assign(_ thread: PoolThread) -> Assignment {
            if let worker = queue.beginStep(at: Clock.now()) { return .step(worker) }
            if isDone { return .exit }
            let deadline: Instant = unattendedDeadline
            idle.append((thread, deadline))
            return .wait(until: deadline)
        }
    }

    private static let reducedNiceness: Int32 = 4

    private let name: String
    private let priority: WorkerPool.Priority
    private let state: Mutex<State>

    init(name: String, maxThreads: Int, priority: WorkerPool.Priority) throws(SystemError) {
        self.name = name
        self.priority = priority
        state = Mutex(State(maxThreads: maxThreads, queue: RunQueue(stepsPerTenant: max(1, maxThreads - 1))))
        try addThread()
    }

    func add(_ worker: WorkerHandle) { update { $0.queue.add(worker) } }
    func wake(_ worker: WorkerHandle) { update { $0.queue.wake(worker) } }
    func close() { update { $0.isClosed = true } }

    /// Changes the state, and calls a thread if the new state needs one.
    private func update(_ change: (inout State) -> Void) {
        let call: Call? = state.withLock { state in
            change(&state)
            return state.callIfNeeded()
        }
        switch call {
        case nil: break
        case .wake(let thread): thread.wakeup.signal()
        case .start:
            do { try addThread() } catch { cancelStart() }
        }
    }

    /// Leaves the work to the existing threads. One may have become idle, and missed its call meanwhile.
    private func cancelStart() {
        let sleeper: PoolThread? = state.withLock { state in
            state.threadCount -= 1
            state.isCalling = false
            return state.idle.last?.thread
        }
        sleeper?.wakeup.signal()
    }

    private func addThread() throws(SystemError) {
        _ = try startThread(named: name, owning: try PoolThread()) { self.run($0) }
    }

    private func run(_ thread: PoolThread) {
        if priority == .reduced { try? CurrentThread.lowerPriority(to: Self.reducedNiceness) }
        if priority == .low { try? CurrentThread.lowerPriority() }
        var assignment: Assignment = assign(thread) { $0.arrive(thread) }
        while true {
            switch assignment {
            case .step(let worker):
                let deadline: Instant? = worker.step()
                assignment = assign(thread) { $0.queue.endStep(of: worker, next: deadline) }
            case .wait(let deadline):
                thread.wakeup.wait(until: deadline)
                thread.wakeup.reset()
                assignment = assign(thread) { $0.arrive(thread) }
            case .exit: return
            }
        }
    }

    private func assign(_ thread: PoolThread, after change: (inout State) -> Void) -> Assignment {
        var assignment: Assignment = .exit
        update { state in
            change(&state)
            assignment = state.assign(thread)
        }
        return assignment
    }
}
