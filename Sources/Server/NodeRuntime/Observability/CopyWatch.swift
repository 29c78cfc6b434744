import Consensus
import Primitives

/// Whose copy of the log is behind: what this node sees as the leader, and what others say of themselves and
/// of each other.
struct CopyWatch {
    /// How long a copy may lack something that is committed without being called behind.
    static let patience = Instant.Span.seconds(2)
    /// How long it counts what another node said.
    static let memory = Instant.Span.seconds(2)

    /// What was committed at a time.
    private struct Mark {
        var commit: LogIndex
        var time: Instant
        /// The time of the last mark that the peer has reached; nil if it has reached none yet.
        var reached: Instant?
    }

    /// On the leader: what each peer is to reach next.
    private var marks: [NodeID: Mark] = [:]
    /// On the leader: who does not.
    private(set) var late: Set<NodeID> = []
    private var heard: [NodeID: (late: [NodeID], until: Instant)] = [:]

    /// Looks at how far the peers of a leader are; elsewhere there are none.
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

    /// How old the copy of a leader's peer is; nil if it has not been current since that leads.
    func age(of peer: PeerView, commit: LogIndex, now: Instant) -> Instant.Span? {
        peer.match >= commit ? .zero : marks[peer.id]?.reached.map { now - $0 }
    }

    /// Takes in what a request of another node says behind its path.
    mutating func hear(_ query: [UInt8], from node: NodeID, at now: Instant) {
        guard !query.isEmpty || !heard.isEmpty else { return }
        let late = Self.late(in: query)
        heard[node] = late.isEmpty ? nil : (late, now + Self.memory)
    }

    /// Who is behind, as far as anybody has said lately.
    func saidToBeLate(at now: Instant) -> Set<NodeID> {
        heard.values.reduce(into: []) { all, word in if word.until > now { all.formUnion(word.late) } }
    }

    /// As nodes tell it to each other, behind the path of a request; the release before passes over it.
    static func remark(on late: Set<NodeID>) -> String {
        "behind=" + late.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
    }

    /// Reads what ``remark(on:)`` wrote, beside other things.
    private static func late(in query: [UInt8]) -> [NodeID] {
        let parts = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
        guard let part = parts.first(where: { $0.hasPrefix("behind=") }) else { return [] }
        let numbers = part.dropFirst("behind=".count).split(separator: ",")
        return numbers.compactMap { UInt64($0).map { NodeID($0) } }
    }
}
