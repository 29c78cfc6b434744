import Platform
import Primitives
import Synchronization

/// The injected delay of each log write. The node loop sets it, and the disk thread applies it.
final class InjectedDiskDelay: Sendable {
    private let nanoseconds = Atomic<Int64>(0)

    /// Sets the delay, starting with the next write.
    func set(_ delay: Instant.TimeAmount) { nanoseconds.store(delay.nanoseconds, ordering: .relaxed) }

    /// Sleeps for the current delay.
    func wait() {
        CurrentThread.sleep(for: Instant.TimeAmount(nanoseconds: nanoseconds.load(ordering: .relaxed)))
    }
}
