import Primitives

/// Checks at startup whether a voter's data directory is stale, by asking the peers what they last knew about
/// this node.
///
/// A directory restored from an older copy still says that the node may vote, but lacks its later votes and
/// acknowledgements. The peers may remember those, so the node abstains until it has queried them. It waits
/// only briefly for silent peers, so that one dead member does not keep this node from voting.
struct StaleDiskCheck: Sendable {
    /// How long to wait for the other peers after the first reply. Shorter than an election timeout.
    static var gracePeriod: Instant.TimeAmount { .milliseconds(300) }
    /// How long to wait for any reply. Without another member there is no quorum anyway.
    static var replyTimeout: Instant.TimeAmount { .seconds(1) }
    /// How long to keep querying silent peers, because one that returns later may still reveal lost state.
    static var pollDuration: Instant.TimeAmount { .seconds(30) }

    private enum Peer { case queried, unreachable, replied }

    private var poll: PeerPoll
    private var peers: [(id: NodeID, state: Peer)]
    private let startedAt: Instant
    private var firstReply = Instant.never

    init(peers: [NodeID], at now: Instant) {
        poll = PeerPoll(of: peers)
        self.peers = peers.map { ($0, .queried) }
        startedAt = now
    }

    /// Also queries a peer that the data directory did not list.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append((peer, .queried))
        poll.add(peer)
    }

    /// When the next query is due or the wait ends.
    func deadline(hasVote: Bool) -> Instant { min(poll.deadline, hasVote ? end : waitDeadline) }

    /// When the node stops waiting for replies.
    private var waitDeadline: Instant { min(startedAt + Self.replyTimeout, firstReply + Self.gracePeriod) }
    private var end: Instant { startedAt + Self.pollDuration }

    mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        poll.dueQueries(at: now)
    }

    /// Records that a member replied without revealing lost state, or was unreachable.
    mutating func record(_ node: NodeID, hasReplied: Bool, at now: Instant) {
        guard let index = peers.firstIndex(where: { $0.id == node }), peers[index].state != .replied else {
            return
        }
        peers[index].state = hasReplied ? .replied : .unreachable
        if hasReplied { firstReply = min(firstReply, now) }
        let delay = isSatisfied(at: now) ? PeerPoll.timeout : PeerPoll.retryDelay
        poll.schedule(node, at: hasReplied ? .never : now + delay)
    }

    /// Whether the node may vote: no reachable peer has revealed lost state.
    func isSatisfied(at now: Instant) -> Bool {
        now >= waitDeadline || (firstReply != .never && !peers.contains { $0.state == .queried })
    }

    /// Whether the queries have ended.
    func isOver(at now: Instant) -> Bool { now >= end || !peers.contains { $0.state != .replied } }
}
