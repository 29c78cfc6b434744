import Primitives
import Synchronization

/// Limits how many replicas run a costly job at once. The others wait in order of arrival, with at most one
/// job each. A job starts on the thread that frees its slot.
package final class SlotQueue: Sendable {
    package typealias Start = @Sendable () -> Void

    private struct State {
        var capacity: Int
        var running: Set<ObjectIdentifier> = []
        var waiting: [(owner: ObjectIdentifier, start: Start)] = []

        mutating func takeDue() -> [Start] {
            var due: [Start] = []
            while running.count < capacity, !waiting.isEmpty {
                invariant(!running.contains(waiting[0].owner), "a replica has at most one slot")
                running.insert(waiting[0].owner)
                due.append(waiting.removeFirst().start)
            }
            return due
        }
    }

    private let state: Mutex<State>

    init(capacity: Int) { state = Mutex(State(capacity: capacity)) }

    package var isIdle: Bool { state.withLock { $0.running.isEmpty } }

    package func setCapacity(_ capacity: Int) { state.withLock { $0.capacity = capacity } }

    /// Starts a job once a slot is free. It replaces the owner's previous job.
    package func enqueue(for owner: AnyObject, _ start: @escaping Start) {
        let id: ObjectIdentifier = ObjectIdentifier(owner)
        update { state in
            if state.running.contains(id) { return [start] }
            if let index = state.waiting.firstIndex(where: { $0.owner == id }) {
                state.waiting[index].start = start
            } else {
                state.waiting.append((id, start))
            }
            return state.takeDue()
        }
    }

    /// Starts the owner's waiting job without a slot.
    package func expedite(for owner: AnyObject) {
        let id: ObjectIdentifier = ObjectIdentifier(owner)
        update { state in
            state.waiting.firstIndex { $0.owner == id }.map { [state.waiting.remove(at: $0).start] } ?? []
        }
    }

    /// Frees the owner's slot, or cancels its waiting job.
    package func finish(for owner: AnyObject) {
        let id: ObjectIdentifier = ObjectIdentifier(owner)
        update { state in
            state.running.remove(id)
            state.waiting.removeAll { $0.owner == id }
            return state.takeDue()
        }
    }

    /// The jobs start outside the lock, because they may block.
    private func update(_ change: (inout State) -> [Start]) {
        for start in state.withLock({ change(&$0) }) { start() }
    }
}
