/// Decides when an identity is exchanged for a new token, and whether requests wait for that. Does no I/O.
struct RefreshSchedule {
    /// The share of a token's lifetime after which it is replaced. It varies to spread a fleet's logins.
    private static let refreshShare: ClosedRange<Double> = 0.6...0.7
    private static let minInterval: Duration = .milliseconds(250)
    private static let maxBackoff: Duration = .seconds(30)
    /// The longest backoff while requests are waiting.
    private static let urgentBackoff: Duration = .seconds(1)

    /// The latest token, even if it has expired; empty before the first login.
    private(set) var token: String = ""
    private(set) var validUntil: ContinuousClock.Instant
    private(set) var dueAt: ContinuousClock.Instant
    /// Why the latest exchange failed.
    private(set) var failure: ClientError?
    private var finishedAt: ContinuousClock.Instant
    private var backoff: Duration = minInterval

    init(at now: ContinuousClock.Instant) {
        validUntil = now
        dueAt = now
        finishedAt = now
    }

    mutating func succeeded(with token: String, ttl: Duration, at now: ContinuousClock.Instant) {
        self = RefreshSchedule(at: now)
        self.token = token
        validUntil = now + ttl
        dueAt = now + max(ttl * Double.random(in: Self.refreshShare), Self.minInterval)
    }

    mutating func failed(with error: ClientError, at now: ContinuousClock.Instant) {
        failure = error
        finishedAt = now
        // Several attempts must fit into the rest of the token's lifetime.
        backoff = min(backoff * 2, Self.maxBackoff, max((validUntil - now) / 4, Self.urgentBackoff))
        dueAt = now + backoff * Double.random(in: 0.5...1)
    }

    /// Handles a 401. Many requests may report the same token, or one that has been replaced.
    mutating func reject(_ rejected: String, at now: ContinuousClock.Instant) {
        guard rejected == token, now < validUntil else { return }
        validUntil = now
        dueAt = finishedAt + Self.minInterval
    }

    /// Whether the token can be used. Throws if waiting for another one is pointless.
    func isReady(at now: ContinuousClock.Instant) throws(ClientError) -> Bool {
        if now < validUntil { return true }
        guard let failure, !failure.isTemporary, now < dueAt,
            token.isEmpty || finishedAt >= validUntil + TokenSource.rotationGrace
        else { return false }
        throw failure
    }
}
