import Primitives

/// A binary heap of events, ordered by time and then by insertion.
struct TimeQueue<Item> {
    private var slots: [(time: Instant, order: UInt64, item: Item)] = []
    private var added: UInt64 = 0

    var nextTime: Instant? { slots.first?.time }

    mutating func add(_ item: Item, at time: Instant) {
        added += 1
        slots.append((time, added, item))
        var index = slots.count - 1
        while index > 0, isBefore(index, (index - 1) / 2) {
            slots.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    mutating func take() -> (time: Instant, item: Item)? {
        guard let first = slots.first, let last = slots.popLast() else { return nil }
        guard !slots.isEmpty else { return (first.time, first.item) }
        slots[0] = last
        var index = 0
        while true {
            var minimum = index
            for child in [2 * index + 1, 2 * index + 2] where child < slots.count && isBefore(child, minimum)
            {
                minimum = child
            }
            if minimum == index { return (first.time, first.item) }
            slots.swapAt(index, minimum)
            index = minimum
        }
    }

    private func isBefore(_ a: Int, _ b: Int) -> Bool {
        (slots[a].time, slots[a].order) < (slots[b].time, slots[b].order)
    }
}
