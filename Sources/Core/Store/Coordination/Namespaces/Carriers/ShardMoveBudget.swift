import Primitives

/// Limits the shard moves in flight, and accounts for their memory, which the nodes report only later.
struct ShardMoveBudget {
    /// A smaller shard moves in a few round trips, so several can move at once.
    static let largeBytes: Int = 8 << 20
    static let maxSmallMovesPerGroup: Int = 8
    private static let maxSmallMoves: Int = 32

    /// The bytes that each node needs beyond its report: while the moves are in flight, and after them.
    private var peak: [NodeID: Int] = [:]
    private var final: [NodeID: Int] = [:]
    private var smallMoves: [GroupID: Int] = [:]
    private var smallCount: Int = 0
    private var largeMoves: Set<GroupID> = []
    private var largeMovesByNode: [NodeID: Int] = [:]
    private var largeCount: Int = 0

    /// Records that a group's shards have so many bytes more than its nodes have reported.
    mutating func correctSize(of group: Namespace, by bytes: Int) {
        for replica in group.desiredReplicas {
            peak[replica.node, default: 0] += max(0, bytes)
            final[replica.node, default: 0] += bytes
        }
    }

    /// An arriving shard is in memory twice: as a checkpoint, and loaded.
    mutating func reserve(_ bytes: Int, from source: Namespace, to destination: Namespace) {
        for replica in source.desiredReplicas { final[replica.node, default: 0] -= bytes }
        for replica in destination.desiredReplicas {
            peak[replica.node, default: 0] += 2 * bytes
            final[replica.node, default: 0] += bytes
        }
    }

    /// Whether a node has room for a shard while it arrives. One that has not reported takes no data.
    func fits(_ bytes: Int, on node: ReplicaPlacer.Candidate) -> Bool {
        (node.memoryLimit > 0 || bytes == 0)
            && node.shortage(forData: peak[node.id, default: 0] + 2 * bytes) == nil
    }

    func hasSpareRoom(for bytes: Int, on node: ReplicaPlacer.Candidate) -> Bool {
        node.hasSpareRoom(forReplica: final[node.id, default: 0] + bytes)
    }

    func isLowOnMemory(_ node: ReplicaPlacer.Candidate) -> Bool {
        node.exceeds(percent: ReplicaPlacer.highMemoryMark, adding: final[node.id, default: 0])
    }

    mutating func recordMove(of bytes: Int, between groups: [Namespace]) {
        guard bytes >= Self.largeBytes else {
            for group in groups { smallMoves[group.group, default: 0] += 1 }
            return smallCount += 1
        }
        largeCount += 1
        largeMoves.formUnion(groups.map(\.group))
        for node in Set(groups.flatMap(\.replicas).map(\.node)) { largeMovesByNode[node, default: 0] += 1 }
    }

    /// Whether a group can't take part in a further move of this size now.
    func isBusy(_ group: Namespace, for bytes: Int) -> Bool {
        guard bytes >= Self.largeBytes else {
            return smallCount >= Self.maxSmallMoves
                || smallMoves[group.group, default: 0] >= Self.maxSmallMovesPerGroup
        }
        return largeCount >= PlacementPlanner.maxMoves || largeMoves.contains(group.group)
            || group.replicas.contains {
                largeMovesByNode[$0.node, default: 0] >= PlacementPlanner.maxMovesPerNode
            }
    }
}
