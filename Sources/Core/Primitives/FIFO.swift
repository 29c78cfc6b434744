/// A first-in, first-out queue.
public struct FIFO<Element: Sendable>: Sendable {
    @usableFromInline var elements: [Element] = []
    @usableFromInline var head = 0

    /// Creates an empty queue.
    public init() {}

    /// Whether the queue is empty.
    @inlinable public var isEmpty: Bool { head == elements.count }
    /// The number of elements.
    @inlinable public var count: Int { elements.count - head }

    /// Adds an element at the end.
    @inlinable public mutating func append(_ element: Element) { elements.append(element) }

    /// Removes and returns the oldest element.
    @inlinable public mutating func next() -> Element? {
        guard head < elements.count else { return nil }
        let element = elements[head]
        head += 1
        // Drop the consumed prefix only when it is at least half of the array, so that the cost of moving
        // elements is amortized.
        if head == elements.count || head > 4096 && head * 2 > elements.count {
            elements.removeFirst(head)
            head = 0
        }
        return element
    }
}
