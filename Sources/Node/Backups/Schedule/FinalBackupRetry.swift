package import Primitives

/// Decides when a final backup is attempted, and when the node stops waiting for it.
package struct FinalBackupRetry {
    /// How long a directory is kept while the disk is full, since deleting a namespace must free its space.
    static let fullDiskTimeout: Instant.TimeAmount = .seconds(30)
    private static let firstDelay: Instant.TimeAmount = .milliseconds(250)
    private static let maxDelay: Instant.TimeAmount = .seconds(5)

    package let since: Instant
    package private(set) var nextAttempt: Instant
    package private(set) var failures: Int = 0
    private var delay: Instant.TimeAmount = firstDelay

    package init(at now: Instant) {
        since = now
        nextAttempt = now
    }

    package mutating func recordFailure(at now: Instant) {
        failures += 1
        nextAttempt = now + delay
        delay = min(delay * 2, Self.maxDelay)
    }

    package func hasExpired(at now: Instant, isDiskFull: Bool) -> Bool {
        isDiskFull && now - since >= Self.fullDiskTimeout
    }
}
