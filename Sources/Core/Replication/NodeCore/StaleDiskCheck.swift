import Primitives

/// Checks at startup whether a voter's data directory is stale, by asking the peers what they last knew about
/// this node.
///
/// A directory restored from an older copy still says that the node may vote, but lacks the node's later
/// votes and acknowledgements. The peers may remember those, so the node does not vote until it has queried
/// them. It waits only briefly for silent peers, so that a dead member can't block its vote.
struct StaleDiskCheck: Sendable {
    /// How long to wait for the other peers after the first reply. Shorter than an election timeout.
    static var gracePeriod: Instant.TimeAmount { .milliseconds(300) }
    /// How long to wait for the first reply. The wait costs little, because no quorum is possible until
    /// another member responds.
    static var replyTimeout: Instant.TimeAmount { .seconds(1) }
    /// How long to keep querying silent peers, because one that returns later may show that this node's
    /// disk has lost acknowledged state.
    static var pollDuration: Instant.TimeAmount { .seconds(30) }

    private enum Peer { case queried, unreachable, replied }

    private var poll: PeerPoll
    private var peers: [(id: NodeID, state: Peer)]
    private let startedAt: Instant
    private var end: Instant
    private var firstReply = Instant.never

    init(peers: [NodeID], at now: Instant) {
        poll = PeerPoll(of: peers)
        self.peers = peers.map { ($0, .queried) }
        startedAt = now
        end = now + Self.pollDuration
    }

    /// Adds a peer to query that the data directory did not list as a member.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append((peer, .queried))
        poll.add(peer)
    }

    /// When the next query is due or the wait ends.
    func deadline(hasVote: Bool) -> Instant { min(poll.deadline, hasVote ? end : waitDeadline) }

    /// When the node stops waiting for replies.
    private var waitDeadline: Instant { min(startedAt + Self.replyTimeout, firstReply + Self.gracePeriod) }

    /// Keeps querying silent peers for another `pollDuration`.
    mutating func prolong(at now: Instant) { end = now + Self.pollDuration }

    mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        poll.dueQueries(at: now)
    }

    /// Records that a member was unreachable, or that its reply showed no sign that this node has lost state.
    mutating func record(_ node: NodeID, hasReplied: Bool, at now: Instant) {
        guard let index = peers.firstIndex(where: { $0.id == node }), peers[index].state != .replied else {
            return
        }
        peers[index].state = hasReplied ? .replied : .unreachable
        if hasReplied { firstReply = min(firstReply, now) }
        let delay = isSatisfied(at: now) ? PeerPoll.timeout : PeerPoll.retryDelay
        poll.schedule(node, at: hasReplied ? .never : now + delay)
    }

    /// Whether this node may vote: every reachable peer has replied, or the wait for replies has timed out.
    func isSatisfied(at now: Instant) -> Bool {
        now >= waitDeadline || (firstReply != .never && !peers.contains { $0.state == .queried })
    }

    /// Whether the queries have ended.
    func isOver(at now: Instant) -> Bool { now >= end || !peers.contains { $0.state != .replied } }
}
