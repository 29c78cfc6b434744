// A simulated cluster commits the oldest served level by itself, and its leader raises that as in production.

import Consensus
import Primitives
import Replication
import Store

extension Simulation {
    private static var levelRetryInterval: Int64 { 1_000_000_000 }

    /// Returns the write with which a leader raises the cluster to ``commonLevel``, if one is due.
    func proposeLevel(on node: SimulatedNode, _ localTime: Instant, _ wall: WallTime) -> Write? {
        let level: FormatLevel = commonLevel
        let isBehind: Bool? = node.withCore {
            $0.replica.keyspace.agreedLevel < level && $0.replica.isReady
        }
        guard isBehind == true, time >= node.nextLevelProposal else { return nil }
        node.nextLevelProposal = time + Self.levelRetryInterval
        var write: Write = Write(
            token: Self.noClientToken, requestID: node.nextRequestID(wall),
            operation: .coordinate(.agree(level)), deadline: localTime + .seconds(60))
        write.isInternal = true
        return write
    }
}
