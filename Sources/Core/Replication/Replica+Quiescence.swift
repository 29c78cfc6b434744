import Consensus
package import Primitives

extension Replica {
    package mutating func quiesce(at now: Instant) {
        raft.quiesce(at: now)
        if raft.isQuiescent { outages.recordQuiescence() }
    }

    package mutating func wake(at now: Instant) { raft.wake(at: now) }

    /// Returns when the next replicated timer expires.
    package mutating func nextExpiry(at now: Instant, wall: WallTime) -> Instant {
        min(timing.queue.nextDue(), timing.dates.nextWait(at: wall).map { now + $0 } ?? .never)
    }
}
