import ParleyClient
import Platform
import Primitives

/// The local view of a claim on a task or a job's part.
struct ClaimClock {
    private static let maxInterval: Instant.TimeAmount = .seconds(10)
    private static let retryDelay: Instant.TimeAmount = .milliseconds(200)

    private let timing: HoldTiming
    /// When the last successful request was sent, or when confirming began.
    private var renewedAt: Instant
    /// The time of the next heartbeat.
    private(set) var renewAt: Instant
    /// False until the first heartbeat if the claim is provisional, or a long poll hides its age.
    private(set) var isConfirmed: Bool = true

    /// When the claim counts as lost.
    var validUntil: Instant { renewedAt + timing.validity }
    /// When the command must have ended.
    var deadline: Instant { renewedAt + timing.deadline }

    init(_ timing: HoldTiming, since requestedAt: Instant, isProvisional: Bool = false) {
        self.timing = timing
        renewedAt = requestedAt
        renewAt = requestedAt + min(timing.renewalInterval, Self.maxInterval)
        let now: Instant = Clock.now()
        guard isProvisional || now >= renewAt else { return }
        isConfirmed = false
        renewedAt = now
        renewAt = now
    }

    mutating func recordHeartbeat(sentAt: Instant) {
        renewedAt = sentAt
        renewAt = sentAt + min(timing.renewalInterval, Self.maxInterval)
        isConfirmed = true
    }

    mutating func retrySoon() { renewAt = min(Clock.now() + Self.retryDelay, validUntil) }
}
