import Primitives

/// What a node that starts with a vote asks the others: whether they remember more of it than its folder
/// holds.
///
/// A folder that was put back from an older copy has the vote that the node had then, and does not know what
/// it promised later. The others may. So the node abstains until they were asked; but it does not wait for
/// long for who is silent, lest one dead member costs the vote of another.
struct Recalling: Sendable {
    /// How long the others are waited for once one has answered. Shorter than an election timeout.
    static var courtesy: Instant.Span { .milliseconds(300) }
    /// How long anybody is waited for: without another member nothing is decided anyway.
    static var silence: Instant.Span { .seconds(1) }
    /// How long those are asked who have not answered. Who comes back later may still know better.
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

    /// Asks a peer that the data directory did not know.
    mutating func add(_ peer: NodeID) {
        guard !peers.contains(where: { $0.id == peer }) else { return }
        peers.append((peer, .asked))
        inquiry.add(peer)
    }

    /// When there is something to ask, or no need to wait any more.
    func deadline(hasVote: Bool) -> Instant { min(inquiry.deadline, hasVote ? end : patience) }

    /// Until when an answer is waited for.
    private var patience: Instant { min(begun + Self.silence, firstAnswer + Self.courtesy) }
    private var end: Instant { begun + Self.perseverance }

    mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        inquiry.questions(at: now)
    }

    /// A member has answered, and knows nothing better; or it could not be reached.
    mutating func note(_ node: NodeID, hasAnswered: Bool, at now: Instant) {
        guard let place = peers.firstIndex(where: { $0.id == node }), peers[place].state != .answered else {
            return
        }
        peers[place].state = hasAnswered ? .answered : .unreached
        if hasAnswered { firstAnswer = min(firstAnswer, now) }
        let pause = isSatisfied(at: now) ? Inquiry.patience : Inquiry.pause
        inquiry.ask(node, at: hasAnswered ? .never : now + pause)
    }

    /// Whether the node may have its vote: nobody who can be asked knows better.
    func isSatisfied(at now: Instant) -> Bool {
        now >= patience || (firstAnswer != .never && !peers.contains { $0.state == .asked })
    }

    /// Whether nobody is asked any more.
    func isOver(at now: Instant) -> Bool { now >= end || !peers.contains { $0.state != .answered } }
}
