import Primitives

/// Detects a replica that reaches other voters, but not their leader.
///
/// A voter rejects a pre-vote if it has a leader or a longer log. An election ends that after a round or
/// two, and in a group without a quorum the best candidate is never rejected.
struct PreVoteRejections: Sendable {
    private static let minDuration: Instant.TimeAmount = .seconds(1)
    /// Without a further rejection in this many election timeouts, the other voters may be gone too.
    private static let validityInTimeouts: Int = 3

    private var first: Instant = .zero
    private var last: Instant = .zero
    private var validUntil: Instant = .zero

    mutating func record(at now: Instant, electionTimeout: Instant.TimeAmount) {
        if validUntil <= now { first = now }
        last = now
        validUntil = now + electionTimeout * Self.validityInTimeouts
    }

    mutating func recordLeader() { validUntil = .zero }

    func areRepeated(at now: Instant) -> Bool { now < validUntil && last - first >= Self.minDuration }
}
