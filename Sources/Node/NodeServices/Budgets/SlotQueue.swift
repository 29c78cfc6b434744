/// Limits how many replicas run a costly job at once. The others wait in order of arrival, with at most one
/// job each.
package final class SlotQueue {
    package var capacity: Int
    private var running: Set<ObjectIdentifier> = []
    private var waiting: [(owner: ObjectIdentifier, start: () -> Void)] = []

    init(capacity: Int) { self.capacity = capacity }

    package var isIdle: Bool { running.isEmpty }

    /// Starts a job once a slot is free. It replaces the owner's previous job.
    package func enqueue(for owner: AnyObject, _ start: @escaping () -> Void) {
        let id: ObjectIdentifier = ObjectIdentifier(owner)
        if running.contains(id) { return start() }
        if let index = waiting.firstIndex(where: { $0.owner == id }) {
            waiting[index].start = start
        } else {
            waiting.append((id, start))
        }
        advance()
    }

    /// Starts the owner's waiting job without a slot.
    package func expedite(for owner: AnyObject) {
        guard let index = waiting.firstIndex(where: { $0.owner == ObjectIdentifier(owner) }) else { return }
        waiting.remove(at: index).start()
    }

    /// Frees the owner's slot, or cancels its waiting job.
    package func finish(for owner: AnyObject) {
        running.remove(ObjectIdentifier(owner))
        waiting.removeAll { $0.owner == ObjectIdentifier(owner) }
        advance()
    }

    private func advance() {
        while running.count < capacity, !waiting.isEmpty {
            assert(!running.contains(waiting[0].owner), "a replica has at most one slot")
            running.insert(waiting[0].owner)
            waiting.removeFirst().start()
        }
    }
}
