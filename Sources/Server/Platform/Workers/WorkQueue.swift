import Primitives
public import Synchronization

/// The bounded input queue of one ``PoolWorker``. Unlike a `Mailbox`, it needs no descriptor.
public final class WorkQueue<Element: Sendable>: Sendable {
    @usableFromInline struct State: Sendable {
        @usableFromInline var elements: [Element] = []
        @usableFromInline var consumer: WorkerHandle?
    }

    private static var retryInterval: Instant.TimeAmount { .milliseconds(1) }

    @usableFromInline let capacity: Int
    @usableFromInline let state: Mutex<State> = Mutex(State())

    /// Creates an empty queue that holds up to `capacity` elements.
    public init(capacity: Int) {
        precondition(capacity > 0, "a queue's capacity must be positive")
        self.capacity = capacity
    }

    /// Enqueues an element. Returns false if the queue is full.
    @inlinable public func post(_ element: Element) -> Bool {
        var consumer: WorkerHandle?
        let isAccepted: Bool = state.withLock { state in
            guard state.elements.count < capacity else { return false }
            if state.elements.isEmpty { consumer = state.consumer }
            state.elements.append(element)
            return true
        }
        consumer?.wake()
        return isAccepted
    }

    /// Enqueues an element, and waits while the queue is full, unless the worker has finished.
    @inlinable public func deliver(_ element: Element) {
        while !post(element), waitForConsumer() {}
    }

    /// Moves all elements into `batch`, which must be empty. Only the first element after this call wakes the
    /// worker, so a step that does not drain the queue must return a deadline.
    @inlinable public func drain(into batch: inout [Element]) {
        precondition(batch.isEmpty, "drain(into:) swaps the array's storage with the queue's")
        state.withLock { swap(&$0.elements, &batch) }
    }

    @usableFromInline func attach(_ consumer: WorkerHandle) {
        let hasInput: Bool = state.withLock { state in
            precondition(state.consumer == nil, "a queue has only one worker")
            state.consumer = consumer
            return !state.elements.isEmpty
        }
        if hasInput { consumer.wake() }
    }

    @usableFromInline func waitForConsumer() -> Bool {
        if state.withLock({ $0.consumer?.isFinished == true }) { return false }
        CurrentThread.sleep(for: Self.retryInterval)
        return true
    }
}
