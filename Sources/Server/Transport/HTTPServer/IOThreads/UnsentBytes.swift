public import Platform
import Primitives
public import Reservations
import Synchronization

/// Counts the output of a connection or stream, from the event loop that writes it until its socket takes it.
public final class UnsentBytes: Sendable {
    /// No event loop waits for output that has stayed below this size.
    private static let smallCount: Int = 4 << 10

    private struct State {
        /// In commands that the owner has yet to perform, and in the owner's buffer.
        var queued: Int = 0
        var buffered: Int = 0
        var reservation: Reservation = Reservation()
        var writer: Wakeup?
        var isAwaited: Bool = false
        var isClosed: Bool = false

        var count: Int { queued + buffered }
    }

    private let state: Mutex<State> = Mutex(State())
    private let total: BufferPool

    /// The queued bytes also count in `total`. The owner adds the memory of its buffer there itself.
    public init(total: BufferPool) { self.total = total }

    /// The unsent bytes; 0 after ``close()``.
    public var count: Int { state.withLock { $0.count } }

    /// Counts the bytes of a command. `writer` is signalled as the client reads a backlog.
    public func enqueue(_ bytes: Int, by writer: Wakeup) {
        state.withLock { state in
            guard !state.isClosed else { return }
            state.queued += bytes
            let queued: Int = state.queued
            state.reservation.hold(queued, in: total)
            if state.writer !== writer { state.writer = writer }
            if state.count > Self.smallCount { state.isAwaited = true }
        }
    }

    /// Records what the owner's buffer holds after a write, or after a command of `dequeued` bytes.
    public func update(buffered: Int, dequeued: Int = 0) {
        let writer: Wakeup? = state.withLock { state in
            guard !state.isClosed else { return nil }
            let before: Int = state.count
            state.queued -= dequeued
            state.buffered = buffered
            let queued: Int = state.queued
            state.reservation.hold(queued, in: total)
            defer { state.isAwaited = state.count > (state.isAwaited ? 0 : Self.smallCount) }
            return state.isAwaited && state.count < before ? state.writer : nil
        }
        writer?.signal()
    }

    /// Stops counting, also the commands that are still on their way.
    public func close() { state.withLock { $0 = State(isClosed: true) } }
}
