// How a node whose data folder is empty finds out whether the cluster is new, or its disk is.

public import Primitives
public import WAL

/// What a node without a vote asks the other members, and what follows from their answers.
///
/// One member, the first, founds the cluster: when each of the others has said that its folder is empty too,
/// and once more after all had, so that they were empty at the same time. It writes down all their disks; who
/// is told that its own is among them has never promised anything, and has its vote. Who hears of a cluster
/// without its disk has lost one.
public struct Founding: Sendable {
    /// What a member answered.
    public enum Answer: Sendable, Equatable {
        /// What its folder knows.
        case standing(Standing)
        /// It runs a release that does not know the question: so there is a cluster.
        case unaware
        /// It can't tell yet, or was not reached.
        case none
    }

    /// What the node's own folder knows.
    public private(set) var standing: Standing
    /// Whether a cluster was found that this disk did not found: the node has lost an earlier one.
    public private(set) var isReplaced = false

    private struct Peer: Sendable {
        let id: NodeID
        /// The disk that it named when it said that its folder is empty.
        var disk: UInt64?
        /// The last question that it answered so.
        var answered: UInt64 = 0
    }

    private let own: NodeID
    private var peers: [Peer]
    private var inquiry: Inquiry
    /// The last question asked when all had said that their folders are empty.
    private var firstRound: UInt64?

    /// A node that has no vote yet.
    public init(own: NodeID, peers: [NodeID], standing: Standing) {
        self.own = own
        self.peers = peers.sorted().map { Peer(id: $0) }
        self.standing = standing
        inquiry = Inquiry(of: peers)
    }

    /// A node that is known to have lost something, whatever others say.
    static func replaced(own: NodeID, standing: Standing) -> Founding {
        var founding = Founding(own: own, peers: [], standing: standing)
        founding.isReplaced = true
        return founding
    }

    /// Asks a peer that was not among the first members: those may all have left.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append(Peer(id: peer))
        peers.sort { $0.id < $1.id }
        inquiry.add(peer)
    }

    /// When somebody is to be asked.
    public var deadline: Instant { isReplaced ? .never : inquiry.deadline }

    /// Those who have not said that their folder is empty.
    public var awaited: [NodeID] { peers.filter { $0.disk == nil }.map(\.id) }

    /// Whom to ask now, each under a number that its answer is to be told with.
    public mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        isReplaced ? [] : inquiry.questions(at: now)
    }

    /// A member has answered, or not. Returns the standing with which this node has its vote, to be written
    /// down first.
    ///
    /// - Parameter isEmpty: whether this node's log is: who holds entries has heard of a cluster.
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

    /// Whether all have said it again since all had said it. Begins to ask if they were not asked again yet.
    private mutating func isConfirmed(at now: Instant) -> Bool {
        if let firstRound { return peers.allSatisfy { $0.answered > firstRound } }
        firstRound = inquiry.lastQuestion
        for peer in peers { inquiry.ask(peer.id, at: now) }
        return false
    }

    /// The node's standing once it has its vote.
    public var entitled: Standing {
        Standing(disk: standing.disk, hasVote: true, founders: standing.founders)
    }
}
