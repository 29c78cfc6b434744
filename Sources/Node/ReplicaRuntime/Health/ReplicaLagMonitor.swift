package import Consensus
package import Primitives

/// Tracks which replicas lag, as their leader sees it.
package struct ReplicaLagMonitor {
    /// How long a replica may lack a committed entry before it counts as lagging.
    static let maxLag = Instant.TimeAmount.seconds(2)

    /// The commit index at a point in time.
    private struct CommitSample {
        var commit: LogIndex
        var time: Instant
        /// The time of the newest commit index sample that the peer's log has caught up with; nil if there is
        /// none yet.
        var reached: Instant?
    }

    /// On the leader: for each peer, the commit index sample that its log must catch up with next.
    private var samples: [NodeID: CommitSample] = [:]
    /// On the leader: the lagging peers.
    package private(set) var lagging: Set<NodeID> = []

    /// Updates the lag of the leader's peers. `peers` is empty on other nodes.
    mutating func update(at peers: [PeerView], commit: LogIndex, now: Instant) {
        guard !peers.isEmpty || !samples.isEmpty else { return }
        let known = samples
        samples = [:]
        lagging = []
        for peer in peers {
            var sample = known[peer.id] ?? CommitSample(commit: commit, time: now)
            if peer.match >= sample.commit {
                sample = CommitSample(commit: commit, time: now, reached: sample.time)
            }
            samples[peer.id] = sample
            let isLagging = age(of: peer, commit: commit, now: now).map { $0 > Self.maxLag } ?? true
            if isLagging || peer.state == .snapshot { lagging.insert(peer.id) }
        }
    }

    /// Returns how stale a peer's replica is; nil if the peer has not been up to date since this node became
    /// leader.
    package func age(of peer: PeerView, commit: LogIndex, now: Instant) -> Instant.TimeAmount? {
        peer.match >= commit ? .zero : samples[peer.id]?.reached.map { now - $0 }
    }
}
