import CPlatform
import Glibc
public import Primitives
import Synchronization

/// An `eventfd`. Any thread may signal it, and one thread waits for it, with or without a poller.
public struct EventFD: ~Copyable, Sendable {
    /// The descriptor for ``Poller/add(_:token:for:)``. It is readable while the event is signalled.
    public let descriptor: Descriptor

    /// Creates an unsignalled event.
    public init() throws(SystemError) {
        let flags = Int32(EFD_NONBLOCK | EFD_CLOEXEC)
        descriptor = Descriptor(owning: try systemCall("eventfd") { eventfd(0, flags) })
    }

    /// Makes the descriptor readable until ``reset()`` is called.
    public func signal() {
        // The write fails only if the counter is at 2^64 - 2, and then the event is already signalled.
        _ = eventfd_write(descriptor.number, 1)
    }

    /// Makes the descriptor unreadable.
    public func reset() {
        var value: eventfd_t = 0
        _ = eventfd_read(descriptor.number, &value)
    }

    /// Waits without a poller until the event is signalled or the deadline passes. A POSIX signal may end the
    /// wait early.
    public func wait(until deadline: Instant) {
        var result: Int32
        repeat {
            let timeout = deadline == .never ? -1 : Clock.waitInterval(until: deadline)
            result = parley_wait_readable(descriptor.number, timeout)
        } while result == 0 && Clock.now() < deadline
    }
}

/// A bounded multi-producer, single-consumer queue that wakes the consumer's event loop.
///
/// The event is signalled only when the queue becomes non-empty, so producers make no system calls while the
/// consumer is busy. Elements stay queued until they are drained, and are dropped with the mailbox.
public final class Mailbox<Element: Sendable>: Sendable {
    /// Signalled while there may be elements to drain.
    public let wakeup: EventFD
    /// The maximum number of queued elements.
    public let capacity: Int
    private let elements = Mutex<[Element]>([])

    /// Creates an empty mailbox that holds up to `capacity` elements.
    public init(capacity: Int) throws(SystemError) {
        precondition(capacity > 0, "a mailbox's capacity must be positive")
        self.capacity = capacity
        wakeup = try EventFD()
    }

    /// Enqueues an element. Returns false if the mailbox is full, which the sender must handle.
    public func post(_ element: Element) -> Bool {
        let (accepted, wasEmpty) = elements.withLock { elements in
            guard elements.count < capacity else { return (false, false) }
            elements.append(element)
            return (true, elements.count == 1)
        }
        if wasEmpty { wakeup.signal() }
        return accepted
    }

    /// Enqueues as many elements as fit, with one lock acquisition and one wake-up. Returns how many from the
    /// start of the batch were accepted.
    public func post(contentsOf batch: some Collection<Element>) -> Int {
        let (accepted, wasEmpty) = elements.withLock { elements in
            let accepted = min(batch.count, capacity - elements.count)
            let wasEmpty = elements.isEmpty
            elements.append(contentsOf: batch.prefix(accepted))
            return (accepted, wasEmpty)
        }
        if wasEmpty && accepted > 0 { wakeup.signal() }
        return accepted
    }

    /// Removes all elements at once, so that one wake-up covers many of them.
    ///
    /// `batch` must be empty, because its storage is swapped with the queue's. Call this when the event is
    /// signalled; each call makes one system call.
    public func drain(into batch: inout [Element]) {
        precondition(
            batch.isEmpty,
            "drain(into:) needs an empty array, because the array's storage is swapped with the queue's")
        // Reset the eventfd before taking the elements. Resetting it afterwards could erase the wake-up for
        // an element posted in between.
        wakeup.reset()
        elements.withLock { swap(&$0, &batch) }
    }

    /// Waits without a poller until there are elements or the deadline passes, then drains them.
    public func wait(until deadline: Instant, into batch: inout [Element]) {
        drain(into: &batch)
        while batch.isEmpty {
            wakeup.wait(until: deadline)
            drain(into: &batch)
            if batch.isEmpty && deadline != .never && Clock.now() >= deadline { return }
        }
    }
}
