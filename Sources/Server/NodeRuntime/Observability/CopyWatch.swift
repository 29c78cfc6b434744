import Consensus
import Primitives

/// Tracks which replicas lag, from this node's own view as leader and from its peers' reports.
struct CopyWatch {
    /// How long a replica may lack a committed entry before it counts as lagging.
    static let patience = Instant.Span.seconds(2)
    /// How long a peer's report stays valid.
    static let memory = Instant.Span.seconds(2)

    /// The commit index at a point in time.
    private struct Mark {
        var commit: LogIndex
        var time: Instant
        /// The time of the last sample that the peer has reached; nil if it has reached none yet.
        var reached: Instant?
    }

    /// On the leader: the sample that each peer must reach next.
    private var marks: [NodeID: Mark] = [:]
    /// On the leader: the lagging peers.
    private(set) var late: Set<NodeID> = []
    private var heard: [NodeID: (late: [NodeID], until: Instant)] = [:]

    /// Updates the lag of the leader's peers. `peers` is empty on other nodes.
    mutating func look(at peers: [PeerView], commit: LogIndex, now: Instant) {
        guard !peers.isEmpty || !marks.isEmpty else { return }
        let known = marks
        marks = [:]
        late = []
        for peer in peers {
            var mark = known[peer.id] ?? Mark(commit: commit, time: now)
            if peer.match >= mark.commit { mark = Mark(commit: commit, time: now, reached: mark.time) }
            marks[peer.id] = mark
            let isLate = age(of: peer, commit: commit, now: now).map { $0 > Self.patience } ?? true
            if isLate || peer.state == .snapshot { late.insert(peer.id) }
        }
    }

    /// Returns the age of a peer's replica; nil if it has not been current since this node became leader.
    func age(of peer: PeerView, commit: LogIndex, now: Instant) -> Instant.Span? {
        peer.match >= commit ? .zero : marks[peer.id]?.reached.map { now - $0 }
    }

    /// Records the lagging nodes listed in the query string of a peer's request.
    mutating func hear(_ query: [UInt8], from node: NodeID, at now: Instant) {
        guard !query.isEmpty || !heard.isEmpty else { return }
        let late = Self.late(in: query)
        heard[node] = late.isEmpty ? nil : (late, now + Self.memory)
    }

    /// Returns the nodes that peers have recently reported as lagging.
    func saidToBeLate(at now: Instant) -> Set<NodeID> {
        heard.values.reduce(into: []) { all, word in if word.until > now { all.formUnion(word.late) } }
    }

    /// Encodes the lagging nodes for the query string of peer requests. The previous release ignores it.
    static func remark(on late: Set<NodeID>) -> String {
        "behind=" + late.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
    }

    /// Parses the output of ``queryParameter(for:)`` from a query string that may have other parameters.
    private static func late(in query: [UInt8]) -> [NodeID] {
        let parts = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
        guard let part = parts.first(where: { $0.hasPrefix("behind=") }) else { return [] }
        let numbers = part.dropFirst("behind=".count).split(separator: ",")
        return numbers.compactMap { UInt64($0).map { NodeID($0) } }
    }
}
