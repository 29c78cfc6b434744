import Consensus
import Primitives
import Replication

// Detects whether a leader's network link is saturated. Disk latency does not affect this, because a peer
// responds as soon as a request arrives.

extension Node {
    /// The longest time that a request may be in flight on a healthy link.
    static var linePatience: Instant.Span { .milliseconds(500) }

    /// Notifies the replica if this leader's link is saturated: a request to a live voter is overdue, and all
    /// other live voters are slow too. If only one were slow, its own link would be the cause.
    mutating func lookAtLine(_ now: Instant, _ wall: WallTime) {
        // A node that has just become leader, or was paused, has no valid measurements yet.
        let isInTime = now - looksAtLineAt < .milliseconds(300)
        looksAtLineAt = now + (isInTime ? .milliseconds(100) : Self.linePatience)
        guard isInTime else { return }
        var isLate = false
        for place in links.indices where replica.raft.configuration.isVoter(links[place].id) {
            guard let heard = links[place].lastHeard, now - heard < .seconds(1) else { continue }
            guard links[place].isSlow(at: now) else { return }
            if links[place].longestWait(at: now) > Self.linePatience { isLate = true }
        }
        if isPlanted(.thinLineLeads) { return }
        if isLate { step(.overtaken, now, wall) }
    }
}
