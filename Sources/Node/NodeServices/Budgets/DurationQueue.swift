package import Primitives
import Synchronization

/// Passes durations from any event loop to the node's doctor and metrics.
package final class DurationQueue: Sendable {
    /// They are taken every second.
    private static let maxPending: Int = 32_768

    private let pending: Mutex<[Instant.TimeAmount]> = Mutex([])

    package func record(_ duration: Instant.TimeAmount) {
        pending.withLock { if $0.count < Self.maxPending { $0.append(duration) } }
    }

    package func take() -> [Instant.TimeAmount] { pending.withLock { exchange(&$0, with: []) } }
}
