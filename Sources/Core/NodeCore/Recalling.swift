import Primitives

/// Checks at startup whether a voter's data directory is stale, by asking the peers for its last known state.
///
/// A directory restored from an older copy still says that the node may vote, but lacks its later votes and
/// acknowledgements. The peers may remember those, so the node abstains until it has queried them. It waits
/// only briefly for silent peers, so that one dead member does not cost another's vote.
struct Recalling: Sendable {
    /// How long to wait for the other peers after the first reply. Shorter than an election timeout.
    static var courtesy: Instant.Span { .milliseconds(300) }
    /// How long to wait for any reply. Without another member there is no quorum anyway.
    static var silence: Instant.Span { .seconds(1) }
    /// How long to keep querying silent peers, because one that returns later may still reveal lost state.
    static var perseverance: Instant.Span { .seconds(30) }

    private enum Peer { case asked, unreached, answered }

    private var inquiry: Inquiry
    private var peers: [(id: NodeID, state: Peer)]
    private let begun: Instant
    private var firstAnswer = Instant.never

    init(peers: [NodeID], at now: Instant) {
        inquiry = Inquiry(of: peers)
        self.peers = peers.map { ($0, .asked) }
        begun = now
    }

    /// Also queries a peer that the data directory did not list.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append((peer, .asked))
        inquiry.add(peer)
    }

    /// When the next query is due or the wait ends.
    func deadline(hasVote: Bool) -> Instant { min(inquiry.deadline, hasVote ? end : patience) }

    /// When the node stops waiting for replies.
    private var patience: Instant { min(begun + Self.silence, firstAnswer + Self.courtesy) }
    private var end: Instant { begun + Self.perseverance }

    mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        inquiry.questions(at: now)
    }

    /// Records that a member replied without revealing lost state, or was unreachable.
    mutating func note(_ node: NodeID, hasAnswered: Bool, at now: Instant) {
        guard let place = peers.firstIndex(where: { $0.id == node }), peers[place].state != .answered else {
            return
        }
        peers[place].state = hasAnswered ? .answered : .unreached
        if hasAnswered { firstAnswer = min(firstAnswer, now) }
        let pause = isSatisfied(at: now) ? Inquiry.patience : Inquiry.pause
        inquiry.ask(node, at: hasAnswered ? .never : now + pause)
    }

    /// Whether the node may vote: no reachable peer has revealed lost state.
    func isSatisfied(at now: Instant) -> Bool {
        now >= patience || (firstAnswer != .never && !peers.contains { $0.state == .asked })
    }

    /// Whether the queries have ended.
    func isOver(at now: Instant) -> Bool { now >= end || !peers.contains { $0.state != .answered } }
}
