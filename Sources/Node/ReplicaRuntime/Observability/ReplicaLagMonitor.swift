package import Consensus
package import Primitives

/// Tracks which replicas lag, from this node's own view as leader and from its peers' reports.
package struct ReplicaLagMonitor {
    /// How long a replica may lack a committed entry before it counts as lagging.
    static let maxLag = Instant.TimeAmount.seconds(2)
    /// How long a peer's report stays valid.
    static let reportTTL = Instant.TimeAmount.seconds(2)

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
    private var reports: [NodeID: (late: [NodeID], until: Instant)] = [:]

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

    /// Records the lagging nodes listed in the query string of a peer's request.
    mutating func recordReport(_ query: [UInt8], from node: NodeID, at now: Instant) {
        guard !query.isEmpty || !reports.isEmpty else { return }
        let lagging = Self.parseLagging(in: query)
        reports[node] = lagging.isEmpty ? nil : (lagging, now + Self.reportTTL)
    }

    /// Returns the nodes that peers have recently reported as lagging.
    func reportedLagging(at now: Instant) -> Set<NodeID> {
        reports.values.reduce(into: []) { all, report in if report.until > now { all.formUnion(report.late) }
        }
    }

    /// Encodes the lagging nodes for the query string of peer requests. The previous release ignores it.
    static func queryParameter(for lagging: Set<NodeID>) -> String {
        "behind=" + lagging.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
    }

    /// Parses the output of ``queryParameter(for:)`` from a query string that may have other parameters.
    private static func parseLagging(in query: [UInt8]) -> [NodeID] {
        let parts = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
        guard let part = parts.first(where: { $0.hasPrefix("behind=") }) else { return [] }
        let numbers = part.dropFirst("behind=".count).split(separator: ",")
        return numbers.compactMap { UInt64($0).map { NodeID($0) } }
    }
}
