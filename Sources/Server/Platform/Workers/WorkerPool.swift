public import Primitives

/// A limited number of threads that run any number of workers.
///
/// After the pool has been released, its threads end as soon as all workers have finished.
public final class WorkerPool: Sendable {
    /// The CPU priority of a pool's threads.
    public enum Priority: Sendable {
        case normal
        /// Below the event loop, but high enough that a request on a busy machine ends before its timeout.
        case reduced
        case low
    }

    @usableFromInline final class Box<Value: ~Copyable> {
        @usableFromInline var value: Value

        @inlinable init(_ value: consuming Value) { self.value = value }
    }

    private let dispatcher: Dispatcher
    private let owner: (pool: WorkerPool, tenant: String)?

    /// Starts the first thread, so that starting a worker cannot fail. The others start on demand.
    public init(named name: String, maxThreads: Int, priority: Priority = .normal) throws(SystemError) {
        precondition(maxThreads > 0, "a pool needs a thread")
        dispatcher = try Dispatcher(name: name, maxThreads: maxThreads, priority: priority)
        owner = nil
    }

    /// Uses the threads of another pool, but never all of them for one tenant.
    public init(sharing pool: WorkerPool, tenant: String) {
        dispatcher = pool.dispatcher
        owner = (pool, tenant)
    }

    deinit { if owner == nil { dispatcher.close() } }

    /// Takes ownership of a worker and schedules its first step.
    @inlinable @discardableResult
    public func start<W: PoolWorker & ~Copyable>(_ worker: consuming sending W) -> WorkerHandle {
        let box: Box<W> = Box(worker)
        return add { box.value.step() }
    }

    /// Starts a worker that also takes a step whenever `queue` has new elements.
    @inlinable
    public func start<W: PoolWorker & ~Copyable, Element>(
        _ worker: consuming sending W, reading queue: WorkQueue<Element>
    ) -> WorkerHandle {
        let handle: WorkerHandle = start(worker)
        queue.attach(handle)
        return handle
    }

    /// Runs a job of one step.
    public func run(_ job: @escaping @Sendable () -> Void) {
        _ = add {
            job()
            return nil
        }
    }

    @usableFromInline func add(step: @escaping () -> Instant?) -> WorkerHandle {
        let handle: WorkerHandle = WorkerHandle(dispatcher: dispatcher, tenant: owner?.tenant, step: step)
        dispatcher.add(handle)
        return handle
    }
}
