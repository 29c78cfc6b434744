public import Primitives

/// A queue of delayed messages, bounded by count and total size.
public struct DelayQueue<Element: Sendable>: Sendable {
    private let maxCount: Int
    private let maxBytes: Int
    @usableFromInline var timers = TimerHeap<(element: Element, bytes: Int)>()
    @usableFromInline var bytesHeld = 0

    /// Creates an empty queue with the given limits.
    public init(maxCount: Int = 4_096, bytes: Int = 64 << 20) {
        self.maxCount = maxCount
        maxBytes = bytes
    }

    /// The total size of the queued elements, in bytes.
    public var bytes: Int { bytesHeld }
    /// The number of queued elements.
    public var count: Int { timers.count }
    /// When the next element is due.
    @inlinable public var deadline: Instant { timers.first?.at ?? .never }

    /// Queues an element until `due`. Returns false, and drops the element, if the queue is full.
    public mutating func enqueue(_ element: Element, bytes size: Int, until due: Instant) -> Bool {
        guard timers.count < maxCount, size <= maxBytes - bytesHeld else { return false }
        timers.insert((element, size), at: due)
        bytesHeld += size
        return true
    }

    /// Removes and returns the next element that is due. It is called on every event loop iteration, so it
    /// must be cheap.
    @inlinable public mutating func next(at now: Instant) -> Element? {
        guard let first = timers.first, first.at <= now else { return nil }
        timers.removeFirst()
        bytesHeld -= first.id.bytes
        return first.id.element
    }
}
