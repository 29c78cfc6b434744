/// A binary min-heap of deadlines.
///
/// Entries can't be removed early. The caller recognises a cancelled or rescheduled entry when it reaches the
/// top, and skips it.
public struct TimerHeap<ID: Sendable>: Sendable {
    @usableFromInline var heap: [(at: Instant, id: ID)] = []

    /// The entries, in heap order.
    @inlinable public var entries: [(at: Instant, id: ID)] { heap }

    /// Creates an empty heap.
    @inlinable public init() {}

    /// The earliest entry.
    @inlinable public var first: (at: Instant, id: ID)? { heap.first }
    /// The number of entries.
    @inlinable public var count: Int { heap.count }

    /// Adds an entry.
    @inlinable public mutating func insert(_ id: ID, at instant: Instant) {
        heap.append((instant, id))
        var index = heap.count - 1
        while index > 0, heap[index].at < heap[(index - 1) / 2].at {
            heap.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    /// Removes the earliest entry. The heap must not be empty.
    @inlinable public mutating func removeFirst() {
        let last = heap.removeLast()
        guard !heap.isEmpty else { return }
        heap[0] = last
        var index = 0
        while true {
            var smallest = index
            for child in [2 * index + 1, 2 * index + 2]
            where child < heap.count && heap[child].at < heap[smallest].at {
                smallest = child
            }
            if smallest == index { return }
            heap.swapAt(index, smallest)
            index = smallest
        }
    }
}
