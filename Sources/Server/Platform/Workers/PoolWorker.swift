public import Primitives
import Synchronization

/// Work that runs in steps on the threads of a ``WorkerPool``, one step at a time.
public protocol PoolWorker: ~Copyable {
    /// Does a limited amount of work, and returns when the next step is due, or nil after the last step.
    ///
    /// New input causes an earlier step. A step may block on I/O, but should return a deadline instead of
    /// sleeping, because it occupies a thread.
    mutating func step() -> Instant?
}

/// A started ``PoolWorker``. Releasing the handle does not stop it.
public final class WorkerHandle: Sendable {
    enum Phase {
        /// Waits for input only.
        case idle
        /// Waits for input or a deadline.
        case sleeping
        case runnable
        case running
        /// Input has arrived during the current step.
        case runningWithInput
        case finished
    }

    private static let joinInterval: Instant.TimeAmount = .milliseconds(1)

    /// Guarded by the dispatcher's lock.
    nonisolated(unsafe) var phase: Phase = .idle
    /// Owned by the thread that has taken the worker from the run queue.
    nonisolated(unsafe) private var body: (() -> Instant?)?
    let tenant: String?
    private let dispatcher: Dispatcher
    private let isReleased: Atomic<Bool> = Atomic(false)

    init(dispatcher: Dispatcher, tenant: String?, step: @escaping () -> Instant?) {
        self.tenant = tenant
        self.dispatcher = dispatcher
        body = step
    }

    /// Whether the worker has taken its last step and released its state, such as open files.
    public var isFinished: Bool { isReleased.load(ordering: .acquiring) }

    /// Waits until ``isFinished``. It polls, so that it works without a free descriptor.
    public func join() {
        while !isFinished { CurrentThread.sleep(for: Self.joinInterval) }
    }

    /// Causes a step that begins after this call, unless the worker has finished.
    @usableFromInline func wake() { dispatcher.wake(self) }

    func step() -> Instant? {
        invariant(!isFinished, "a finished worker was scheduled")
        if let deadline = body?() { return deadline }
        body = nil
        isReleased.store(true, ordering: .releasing)
        return nil
    }
}
