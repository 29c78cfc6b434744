public import Primitives

/// A queue of delayed messages, bounded by count and total size.
public struct DelayLine<Element: Sendable>: Sendable {
    private let most: Int
    private let mostBytes: Int
    @usableFromInline var agenda = Agenda<(element: Element, bytes: Int)>()
    @usableFromInline var bytesHeld = 0

    /// Creates an empty queue with the given limits.
    public init(most: Int = 4_096, bytes: Int = 64 << 20) {
        self.most = most
        mostBytes = bytes
    }

    /// The total size of the queued elements, in bytes.
    public var bytes: Int { bytesHeld }
    /// The number of queued elements.
    public var count: Int { agenda.count }
    /// When the next element is due.
    @inlinable public var deadline: Instant { agenda.first?.at ?? .never }

    /// Queues an element until `due`. Returns false, and drops the element, if the queue is full.
    public mutating func hold(_ element: Element, bytes size: Int, until due: Instant) -> Bool {
        guard agenda.count < most, size <= mostBytes - bytesHeld else { return false }
        agenda.insert((element, size), at: due)
        bytesHeld += size
        return true
    }

    /// Removes and returns the next element that is due. It is called on every event loop iteration, so it
    /// must be cheap.
    @inlinable public mutating func next(at now: Instant) -> Element? {
        guard let first = agenda.first, first.at <= now else { return nil }
        agenda.removeFirst()
        bytesHeld -= first.id.bytes
        return first.id.element
    }
}
