import Consensus
import Primitives
import Replication

// Whether a leader's line can carry what is written. Disks have no part in that: a request is answered as
// soon as it has arrived.

extension Node {
    /// How long a request may be under way over a line that can carry it.
    static var linePatience: Instant.Span { .milliseconds(500) }

    /// Tells the replica if this leader's line is too thin: a request has been under way for long, though the
    /// peer is there, and all others that are there wait, too. Were it only one it would be the peer's line.
    mutating func lookAtLine(_ now: Instant, _ wall: WallTime) {
        // Who leads only now, or stood still itself, does not know yet.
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
