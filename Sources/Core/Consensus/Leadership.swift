import Primitives

/// State that only a leader has.
struct Leadership: Sendable {
    /// When the node became leader.
    let since: Instant
    /// The index of the no-op that opened the term.
    let termStart: LogIndex
    /// The peers, in ascending order, without the leader itself.
    var peers: [Progress]
    var nextHeartbeat: Instant
    /// The number of periodic heartbeats, counted only in a large cluster.
    var heartbeatCount: Int64 = 0
    /// Whether the commit index must be recomputed, because something that it depends on has changed.
    var mayCommit = true
    var reads = ReadRounds()
    var transfer: Transfer?
    /// The peers that failed to take over in an automatic transfer.
    var failedTransferees: [NodeID] = []
    /// The earliest time of the next automatic transfer attempt.
    var nextAutoTransfer = Instant.zero
    /// Whether every other voter failed to take over in an automatic transfer.
    var isLastResort = false

    /// Returns the index of `node` in `peers`.
    func peerIndex(of node: NodeID) -> Int? { peers.firstIndex { $0.id == node } }

    /// A leadership transfer in progress.
    struct Transfer: Sendable {
        let target: NodeID
        let deadline: Instant
        /// Whether the target only needs the committed entries, because sending the whole log would take too
        /// long.
        let isUrgent: Bool
    }
}

/// State that only a candidate has: the votes received.
struct Candidacy: Sendable {
    let isPreVote: Bool
    /// Each voter that has responded, and whether it granted its vote. An array, because it is short.
    private var votes: [(node: NodeID, granted: Bool)] = []

    init(isPreVote: Bool) { self.isPreVote = isPreVote }

    /// Records a vote. Only the first response from each node counts.
    mutating func record(_ granted: Bool, from node: NodeID) {
        if !votes.contains(where: { $0.node == node }) { votes.append((node, granted)) }
    }

    /// Whether a quorum has granted its votes.
    func isWon(_ quorum: Quorum) -> Bool { quorum.isReached { vote(of: $0) == true } }

    /// Whether a quorum can no longer be reached.
    func isLost(_ quorum: Quorum) -> Bool { !quorum.isReached { vote(of: $0) != false } }

    private func vote(of node: NodeID) -> Bool? { votes.first { $0.node == node }?.granted }
}
