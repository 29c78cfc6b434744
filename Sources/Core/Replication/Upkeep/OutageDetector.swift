import Consensus
import Primitives

/// Tells an outage, in which no client could renew, from an ordinary leader change.
///
/// A node can't tell the group's outage from its own, so it only suspects one. If it then leads, it grants a
/// grace period. If it follows a working leader instead, that leader has decided, and the suspicion ends.
struct OutageDetector: Sendable {
    /// The longest time without a leader that an ordinary election explains.
    private let maxGap: Instant.TimeAmount
    /// The time between the heartbeats of a quiescent group.
    private let quiescentGap: Instant.TimeAmount
    /// How long a follower must hear from its leader. After a pause, its first messages may be old.
    private let confirmation: Instant.TimeAmount
    private let initialTerm: Term
    private var lastContact: Instant?
    private var isQuiescent: Bool = false
    private var confirmedAt: Instant = .never
    /// A new process does not know what happened while it was down.
    private(set) var suspectsOutage: Bool = true

    init(_ options: Raft.Options, term: Term) {
        maxGap = options.electionTimeout.upperBound * 2
        quiescentGap = options.quiescentHeartbeatInterval
        confirmation = options.electionTimeout.lowerBound
        initialTerm = term
        if isPlanted(.overlooksOutage) { suspectsOutage = false }
    }

    /// Records that this node leads or follows a working leader. Returns whether that ends a long gap.
    @discardableResult
    mutating func recordContact(at now: Instant, isQuiescent: Bool) -> Bool {
        defer {
            lastContact = now
            self.isQuiescent = isQuiescent
        }
        if let lastContact, now - lastContact <= (self.isQuiescent ? maxGap + quiescentGap : maxGap) {
            return false
        }
        suspectOutage()
        return true
    }

    /// Records that this node has applied everything that the leader of `term` has committed.
    mutating func recordFollowing(in term: Term, hasVoted: Bool, at now: Instant, isQuiescent: Bool) {
        // A restarted node may lead again at once, as in a rolling restart.
        let joinsRunningGroup: Bool = lastContact == nil && (term == initialTerm || !hasVoted)
        recordContact(at: now, isQuiescent: isQuiescent)
        guard suspectsOutage else { return }
        confirmedAt = min(confirmedAt, now + confirmation)
        if joinsRunningGroup || confirmedAt <= now { endSuspicion() }
    }

    mutating func recordQuiescence() { isQuiescent = true }

    mutating func suspectOutage() {
        if isPlanted(.overlooksOutage) { return }
        suspectsOutage = true
        confirmedAt = .never
    }

    mutating func endSuspicion() { suspectsOutage = false }
}
