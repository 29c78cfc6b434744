// Carries the heartbeats of TTL checks to the leader, outside the log.

import Consensus
package import Primitives

extension RaftNode {
    private static let maxCheckHeartbeats = 1 << 18

    /// Tells the leader, if there is one, that the checks with these versions got a heartbeat.
    package mutating func sendCheckHeartbeats(_ versions: [UInt64], at now: Instant, wall: WallTime) {
        guard let leader = replica.raft.leader, !versions.isEmpty else { return }
        if leader == localID { return receiveCheckHeartbeats(versions) }
        send(.checkHeartbeats(versions), to: leader, at: now, wall: wall)
    }

    mutating func receiveCheckHeartbeats(_ versions: [UInt64]) {
        guard replica.raft.role == .leader else { return }
        checkHeartbeats += versions.prefix(Self.maxCheckHeartbeats - checkHeartbeats.count)
    }

    package mutating func takeCheckHeartbeats() -> [UInt64] {
        defer { checkHeartbeats = [] }
        return checkHeartbeats
    }
}
