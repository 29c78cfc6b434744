import Consensus
package import Primitives

extension Replica {
    package mutating func quiesce(at now: Instant) {
        raft.quiesce(at: now)
        if raft.isQuiescent { outages.recordQuiescence() }
    }

    package mutating func wake(at now: Instant) { raft.wake(at: now) }
}
