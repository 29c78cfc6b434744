import Synchronization

/// Wakes a thread, with one system call however many senders signal before the thread runs.
public final class Wakeup: Sendable {
    /// The event that the thread waits for.
    public let event: EventFD
    private let isSignalled: Atomic<Bool> = Atomic(false)

    /// Creates an unsignalled wake-up.
    public init() throws(SystemError) { event = try EventFD() }

    /// Signals the event, unless that has been done since the last ``reset()``.
    public func signal() {
        if !isSignalled.exchange(true, ordering: .acquiringAndReleasing) { event.signal() }
    }

    /// Call this before taking the input, so that later input signals again.
    public func reset() {
        event.reset()
        _ = isSignalled.exchange(false, ordering: .acquiringAndReleasing)
    }
}
