package import Primitives
import Synchronization

/// The injected delay of each log write. The node loop sets it, and the log workers apply it.
package final class InjectedDiskDelay: Sendable {
    private let nanoseconds = Atomic<Int64>(0)

    /// Sets the delay, starting with the next write.
    package func set(_ delay: Instant.TimeAmount) { nanoseconds.store(delay.nanoseconds, ordering: .relaxed) }

    package var current: Instant.TimeAmount {
        Instant.TimeAmount(nanoseconds: nanoseconds.load(ordering: .relaxed))
    }
}
