import Platform
import Primitives
import Synchronization

/// Decides which thread owns an event loop: its own during a turn, or the main thread, which may borrow it
/// between turns. A waiting thread is always the next owner, so neither can starve the other.
///
/// It waits on events instead of a mutex, because the owner may block, and the simulator must see that.
final class LoopOwnership: Sendable {
    private enum State: UInt8, AtomicRepresentable {
        case free
        case running
        /// Running, and the main thread waits.
        case requested
        case borrowed
        /// Borrowed, and the loop's thread waits.
        case awaited
    }

    private let state: Atomic<State> = Atomic(.free)
    private let loop: Wakeup
    private let handover: EventFD

    /// `loop` wakes the loop's thread, which must look for input after ``enter()``.
    init(loop: Wakeup) throws(SystemError) {
        self.loop = loop
        handover = try EventFD()
    }

    // MARK: The loop's thread

    func enter() {
        while !change(.free, to: .running) {
            guard change(.borrowed, to: .awaited) else { continue }
            while true {
                loop.reset()
                guard state.load(ordering: .acquiring) == .awaited else { return }
                loop.event.wait(until: .never)
            }
        }
    }

    func leave() {
        guard !change(.running, to: .free) else { return }
        state.store(.borrowed, ordering: .releasing)
        handover.signal()
    }

    // MARK: The main thread

    /// Asks for the loop. Requests for several loops overlap if they all precede ``awaitHandover()``.
    func request() {
        while !change(.free, to: .borrowed), !change(.running, to: .requested) {}
    }

    func awaitHandover() {
        while state.load(ordering: .acquiring) == .requested {
            handover.wait(until: .never)
            handover.reset()
        }
    }

    func giveBack() {
        guard !change(.borrowed, to: .free) else { return }
        state.store(.running, ordering: .releasing)
        loop.signal()
    }

    private func change(_ expected: State, to desired: State) -> Bool {
        state.compareExchange(expected: expected, desired: desired, ordering: .acquiringAndReleasing)
            .exchanged
    }
}
