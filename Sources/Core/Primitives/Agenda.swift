/// A binary min-heap of deadlines.
///
/// Entries can't be removed early. The caller recognises a cancelled or rescheduled entry when it reaches the
/// top, and skips it.
public struct Agenda<ID: Sendable>: Sendable {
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
        var place = heap.count - 1
        while place > 0, heap[place].at < heap[(place - 1) / 2].at {
            heap.swapAt(place, (place - 1) / 2)
            place = (place - 1) / 2
        }
    }

    /// Removes the earliest entry. The heap must not be empty.
    @inlinable public mutating func removeFirst() {
        let last = heap.removeLast()
        guard !heap.isEmpty else { return }
        heap[0] = last
        var place = 0
        while true {
            var least = place
            for child in [2 * place + 1, 2 * place + 2]
            where child < heap.count && heap[child].at < heap[least].at {
                least = child
            }
            if least == place { return }
            heap.swapAt(place, least)
            place = least
        }
    }
}
