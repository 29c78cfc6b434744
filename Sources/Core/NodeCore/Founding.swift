// How a node with an empty data directory finds out whether the cluster is new or its own disk was replaced.

public import Primitives
public import WAL

/// The bootstrap protocol, run by a node that may not vote yet.
///
/// The first member bootstraps the cluster after every other member has reported an empty directory in two
/// consecutive rounds, which proves that all were empty at the same time. It records all their disk IDs. A
/// node that finds its disk in that list has never voted or acknowledged anything, so it may vote. A node
/// that finds a cluster without its disk has lost an earlier disk.
public struct Founding: Sendable {
    /// A member's reply.
    public enum Answer: Sendable, Equatable {
        /// The voter state in its data directory.
        case standing(Standing)
        /// It runs an older release that does not support the query, so a cluster exists.
        case unaware
        /// It doesn't know yet, or was unreachable.
        case none
    }

    /// This node's voter state.
    public private(set) var standing: Standing
    /// Whether a cluster exists that was bootstrapped without this disk, so that the node has lost an earlier
    /// one.
    public private(set) var isReplaced = false

    private struct Peer: Sendable {
        let id: NodeID
        /// The disk ID that the peer reported with its empty directory.
        var disk: UInt64?
        /// The last query to which it reported an empty directory.
        var answered: UInt64 = 0
    }

    private let own: NodeID
    private var peers: [Peer]
    private var inquiry: Inquiry
    /// The last query sent by the time that all peers had reported empty directories.
    private var firstRound: UInt64?

    /// Starts the protocol for a node that may not vote yet.
    public init(own: NodeID, peers: [NodeID], standing: Standing) {
        self.own = own
        self.peers = peers.sorted().map { Peer(id: $0) }
        self.standing = standing
        inquiry = Inquiry(of: peers)
    }

    /// Returns the state of a node that is known to have lost data, regardless of its peers' replies.
    static func replaced(own: NodeID, standing: Standing) -> Founding {
        var founding = Founding(own: own, peers: [], standing: standing)
        founding.isReplaced = true
        return founding
    }

    /// Also queries a peer that was not an initial member, because those may all have left.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append(Peer(id: peer))
        peers.sort { $0.id < $1.id }
        inquiry.add(peer)
    }

    /// When the next query is due.
    public var deadline: Instant { isReplaced ? .never : inquiry.deadline }

    /// The peers that have not reported an empty directory.
    public var awaited: [NodeID] { peers.filter { $0.disk == nil }.map(\.id) }

    /// Returns the peers to query now, each with a number that must accompany its reply.
    public mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        isReplaced ? [] : inquiry.questions(at: now)
    }

    /// Handles a member's reply or its absence. If this node may now vote, returns the voter state that must
    /// be written first.
    ///
    /// - Parameter isEmpty: whether this node's log is empty. If it has entries, a cluster exists.
    public mutating func take(
        _ answer: Answer, to question: UInt64, from node: NodeID, isEmpty: Bool, at now: Instant
    ) -> Standing? {
        guard !isReplaced, let place = peers.firstIndex(where: { $0.id == node }) else { return nil }
        inquiry.ask(node, at: now + Inquiry.pause)
        switch answer {
        case .none: return nil
        case .unaware:
            isReplaced = true
            return nil
        case .standing(let other) where other.hasVote:
            standing.founders = other.founders
            guard other.founders.contains(Founder(node: own, disk: standing.disk)) else {
                isReplaced = true
                return nil
            }
        case .standing(let other):
            guard question > peers[place].answered else { return nil }
            peers[place].answered = question
            if peers[place].disk != other.disk { firstRound = nil }
            peers[place].disk = other.disk
            if isPlanted(.foundsWithoutAll) { return entitled }
            guard isEmpty, own < peers[0].id, awaited.isEmpty, isConfirmed(at: now) else { return nil }
            standing.founders =
                [Founder(node: own, disk: standing.disk)]
                + peers.map { Founder(node: $0.id, disk: $0.disk ?? 0) }
        }
        return entitled
    }

    /// Whether all peers have reported empty directories in a second round. Starts that round if needed.
    private mutating func isConfirmed(at now: Instant) -> Bool {
        if let firstRound { return peers.allSatisfy { $0.answered > firstRound } }
        firstRound = inquiry.lastQuestion
        for peer in peers { inquiry.ask(peer.id, at: now) }
        return false
    }

    /// The voter state to write once the node may vote.
    public var entitled: Standing {
        Standing(disk: standing.disk, hasVote: true, founders: standing.founders)
    }
}
