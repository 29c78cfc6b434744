import Consensus
package import Primitives

// Detects from request latency whether a leader's network link is saturated. A slow disk can't cause a false
// alarm, because a peer responds without waiting long for its disk.

extension RaftNode {
    /// The longest time that a request may be in flight on a healthy link to a nearby peer.
    static var linkSaturationThreshold: Instant.TimeAmount { .milliseconds(500) }

    /// Requests are slow while this node is busy, and another leader would be just as busy.
    package mutating func postponeLinkCheck(until time: Instant) { nextLinkCheck = max(nextLinkCheck, time) }

    /// Notifies the replica if this leader's link is saturated: a request to a live voter is overdue, and all
    /// other live voters are slow too. If only one were slow, its own link would be the cause.
    mutating func checkLinkSaturation(_ now: Instant, _ wall: WallTime) {
        // A node that has just become leader, or was paused, has no valid measurements yet.
        let isInTime = now - nextLinkCheck < .milliseconds(300)
        nextLinkCheck = now + (isInTime ? .milliseconds(100) : Self.linkSaturationThreshold)
        guard isInTime else { return }
        var isLate = false
        for index in links.indices where replica.raft.configuration.isVoter(links[index].id) {
            guard let lastContact = links[index].lastContact, now - lastContact < .seconds(1) else {
                continue
            }
            guard links[index].isSlow(at: now) else { return }
            let limit: Instant.TimeAmount = links[index].latency.transferTime(
                nearby: Self.linkSaturationThreshold)
            if links[index].longestWait(at: now) > limit { isLate = true }
        }
        if isPlanted(.thinLineLeads) { return }
        if isLate { step(.linkSaturated, now, wall) }
    }
}
