public import Consensus
import Primitives
import WAL

/// A member's reply when a newly started node asks about the cluster and about its own last known state.
public struct PeerStateReply: Sendable, Equatable {
    /// The member's voter state, or `none` if it doesn't know whether a cluster exists.
    public var voterState: Bootstrap.Reply
    /// The last entry that the member knows to be committed.
    public var committed: LogPosition
    /// The term, vote and match index that the member remembers for the querying node, if any.
    public var lastKnownState: LastKnownPeerState?
    /// Sent only on request, because release 0.5.0 can't decode it.
    var logEnd: LogEnd?

    struct LogEnd: Sendable, Equatable {
        /// The member's last entry, or the origin if the member has lost data and can't be elected.
        var last: LogPosition
        var voters: [NodeID]
    }

    /// Creates a reply.
    public init(
        voterState: Bootstrap.Reply, committed: LogPosition = .origin,
        lastKnownState: LastKnownPeerState? = nil
    ) {
        self.voterState = voterState
        self.committed = committed
        self.lastKnownState = lastKnownState
    }
}

extension PeerStateReply {
    /// Encodes a line with the committed position, optional lines with the last known state and the log's
    /// end, and then the voter state, if known, in its file format.
    public func encode() -> [UInt8] {
        var text = "committed \(committed.index) \(committed.term)\n"
        if let known = lastKnownState {
            text += "remembers \(known.term) \(known.matchIndex) \(known.hasVoted ? 1 : 0)\n"
        }
        if let logEnd {
            text += "log \(logEnd.last.index) \(logEnd.last.term)\(logEnd.voters.map { " \($0)" }.joined())\n"
        }
        guard case .voterState(let voterState) = voterState else { return Array(text.utf8) }
        return Array(text.utf8) + voterState.encode()
    }

    /// Decodes the output of ``encode()``. Returns nil for anything else.
    public init?(decoding bytes: [UInt8]) {
        self.init(voterState: .none)
        var rest = bytes[...]
        guard let committed = Self.numbers(after: "committed", in: &rest), committed.count == 2 else {
            return nil
        }
        self.committed = LogPosition(index: LogIndex(committed[0]), term: Term(committed[1]))
        if let known = Self.numbers(after: "remembers", in: &rest) {
            guard known.count == 3 else { return nil }
            lastKnownState = LastKnownPeerState(
                term: Term(known[0]), matchIndex: LogIndex(known[1]), hasVoted: known[2] == 1)
        }
        if let log = Self.numbers(after: "log", in: &rest) {
            guard log.count >= 2 else { return nil }
            logEnd = LogEnd(
                last: LogPosition(index: LogIndex(log[0]), term: Term(log[1])),
                voters: log.dropFirst(2).map { NodeID($0) })
        }
        if !rest.isEmpty {
            guard let voterState = VoterState(decoding: Array(rest)) else { return nil }
            self.voterState = .voterState(voterState)
        }
        guard encode() == bytes else { return nil }
    }

    /// Removes the first line if it begins with `title`, and returns its numbers.
    private static func numbers(after title: String, in bytes: inout ArraySlice<UInt8>) -> [UInt64]? {
        guard bytes.starts(with: title.utf8), let end = bytes.firstIndex(of: 10) else { return nil }
        defer { bytes = bytes[(end + 1)...] }
        return String(decoding: bytes[..<end], as: UTF8.self).split(separator: " ").compactMap { UInt64($0) }
    }
}
