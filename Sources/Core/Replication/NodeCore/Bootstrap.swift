// How a node with an empty data directory finds out whether the cluster is new or its own disk was replaced.

public import Primitives
public import WAL

/// The bootstrap protocol, run by a node that may not vote yet.
///
/// The first member bootstraps the cluster once every other member has reported an empty data directory in
/// two consecutive rounds, which proves that all were empty at the same time. It records the IDs of all their
/// disks. A node whose disk ID is in that list has never voted or acknowledged anything, so it may vote. A
/// node whose disk ID is missing from an existing cluster's list has lost an earlier disk.
public struct Bootstrap: Sendable {
    /// A member's reply.
    public enum Reply: Sendable, Equatable {
        /// The voter state stored in the member's data directory.
        case voterState(VoterState)
        /// The member doesn't know yet whether a cluster exists, or was unreachable.
        case none
    }

    /// This node's voter state.
    public private(set) var voterState: VoterState
    /// Whether this node's disk was replaced: a cluster exists that was bootstrapped without the current
    /// disk.
    public private(set) var isReplaced = false

    private struct Peer: Sendable {
        let id: NodeID
        /// The disk ID that the peer reported with its empty directory.
        var disk: UInt64?
        /// The number of the last query to which the peer reported an empty directory.
        var lastReply: UInt64 = 0
    }

    private let localID: NodeID
    private var peers: [Peer]
    private var poll: PeerPoll
    /// The number of the last query in the first polling round. That round ends when all peers have reported
    /// empty data directories.
    private var firstRound: UInt64?

    /// Starts the protocol for a node that may not vote yet.
    public init(localID: NodeID, peers: [NodeID], voterState: VoterState) {
        self.localID = localID
        self.peers = peers.sorted().map { Peer(id: $0) }
        self.voterState = voterState
        poll = PeerPoll(of: peers)
    }

    /// Returns the state of a node that is known to have lost data, regardless of its peers' replies.
    static func replaced(localID: NodeID, voterState: VoterState) -> Bootstrap {
        var bootstrap = Bootstrap(localID: localID, peers: [], voterState: voterState)
        bootstrap.isReplaced = true
        return bootstrap
    }

    /// Starts querying a peer that was not an initial member. This is needed because the initial members may
    /// all have left the cluster.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append(Peer(id: peer))
        peers.sort { $0.id < $1.id }
        poll.add(peer)
    }

    /// When the next query is due.
    public var deadline: Instant { isReplaced ? .never : poll.deadline }

    /// The peers that have not reported an empty directory.
    public var pendingPeers: [NodeID] { peers.filter { $0.disk == nil }.map(\.id) }

    /// Returns the peers to query now, each with a number that must accompany its reply.
    public mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        isReplaced ? [] : poll.dueQueries(at: now)
    }

    /// Handles a member's reply to a bootstrap query, or the lack of one. If this node may now vote, returns
    /// the voter state that must be written to disk first.
    ///
    /// - Parameter isEmpty: whether this node's log is empty. If it has entries, a cluster exists.
    public mutating func handle(
        _ reply: Reply, to query: UInt64, from node: NodeID, isEmpty: Bool, at now: Instant
    ) -> VoterState? {
        guard !isReplaced, let index = peers.firstIndex(where: { $0.id == node }) else { return nil }
        poll.schedule(node, at: now + PeerPoll.retryDelay)
        switch reply {
        case .none: return nil
        case .voterState(let other) where other.hasVote:
            voterState.bootstrapDisks = other.bootstrapDisks
            guard other.bootstrapDisks.contains(BootstrapDisk(node: localID, disk: voterState.disk)) else {
                isReplaced = true
                return nil
            }
        case .voterState(let other):
            guard query > peers[index].lastReply else { return nil }
            peers[index].lastReply = query
            if peers[index].disk != other.disk { firstRound = nil }
            peers[index].disk = other.disk
            if isPlanted(.foundsWithoutAll) { return eligibleState }
            guard isEmpty, localID < peers[0].id, pendingPeers.isEmpty, isConfirmed(at: now) else {
                return nil
            }
            voterState.bootstrapDisks =
                [BootstrapDisk(node: localID, disk: voterState.disk)]
                + peers.map { BootstrapDisk(node: $0.id, disk: $0.disk ?? 0) }
        }
        return eligibleState
    }

    /// Whether all peers have reported empty directories in a second round. Starts that round if needed.
    private mutating func isConfirmed(at now: Instant) -> Bool {
        if let firstRound { return peers.allSatisfy { $0.lastReply > firstRound } }
        firstRound = poll.lastQuery
        for peer in peers { poll.schedule(peer.id, at: now) }
        return false
    }

    /// The voter state to write once the node may vote.
    public var eligibleState: VoterState {
        VoterState(disk: voterState.disk, hasVote: true, bootstrapDisks: voterState.bootstrapDisks)
    }
}
