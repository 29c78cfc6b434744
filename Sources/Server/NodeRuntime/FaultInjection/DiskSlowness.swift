import Platform
import Primitives
import Synchronization

/// How much longer whatever is written to the log takes, on purpose. The node says it, and the disk's thread
/// does it.
final class DiskSlowness: Sendable {
    private let nanoseconds = Atomic<Int64>(0)

    /// From the next write on.
    func set(_ delay: Instant.Span) { nanoseconds.store(delay.nanoseconds, ordering: .relaxed) }

    /// Waits for as long as a write is to take longer.
    func wait() { CurrentThread.sleep(for: Instant.Span(nanoseconds: nanoseconds.load(ordering: .relaxed))) }
}
