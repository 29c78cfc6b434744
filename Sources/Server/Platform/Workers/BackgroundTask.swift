import Synchronization

/// A job on a pool, whose owner polls for its result and can cancel it.
package final class BackgroundTask<Value: Sendable>: Sendable {
    private let value: Mutex<Value?> = Mutex(nil)
    private let cancelled: Atomic<Bool> = Atomic(false)

    /// `job` gets a function that returns whether the task was cancelled.
    package init(on pool: WorkerPool, _ job: @escaping @Sendable (_ isCancelled: () -> Bool) -> Value) {
        pool.run { [self] in
            let result: Value = job { cancelled.load(ordering: .relaxed) }
            value.withLock { $0 = result }
        }
    }

    /// Nil until the job has ended.
    package var result: Value? { value.withLock { $0 } }

    package func cancel() { cancelled.store(true, ordering: .relaxed) }
}
