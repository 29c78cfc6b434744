import Clocks
import Primitives

// The Lamport and hybrid timestamps of logged messages and of states rise in log order, whichever nodes have
// accepted them.

extension Keyspace {
    /// Beyond this, a hybrid time comes from a wrong clock, and would stay ahead of all others for long.
    private static let maxLeadMilliseconds: Int64 = 60_000

    /// Returns the timestamps of an event, given those of its node and of the events that have caused it.
    mutating func nextStamp(after proposed: [UInt8], causes: [[UInt8]] = []) -> [UInt8] {
        func plausible(_ bytes: [UInt8]) -> Stamp {
            var stamp: Stamp = Stamp(leading: bytes)
            let limit: Int64 = lastTime.milliseconds + Self.maxLeadMilliseconds
            if let hybrid = stamp.hybrid, hybrid.wall.milliseconds > limit { stamp.hybrid = nil }
            return stamp
        }
        var stamp: Stamp = plausible(proposed)
        (stamp.lamport, stamp.hybrid) = (stamp.lamport ?? 1, stamp.hybrid ?? HybridTime(lastTime))
        for earlier in causes + [coordination.bytes(RowKey(.messageClock)) ?? []] {
            stamp.follow(plausible(earlier))
        }
        coordination.set(RowKey(.messageClock), bytes: stamp.encoded(within: 0))
        return stamp.encoded(within: Limits.messageContextBytes)
    }
}
