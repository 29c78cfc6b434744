import Consensus
import Primitives

/// Asks the voters where their logs end, for a node whose last disk write is incomplete.
///
/// A committed entry is on a majority of the disks, and only a minority may be damaged. So an entry that no
/// voter has was never committed. One round of replies does not show that, because a leader may commit the
/// entry between two of them; two consecutive rounds do.
struct LostTailCheck: Sendable {
    /// Distinguishes these queries from the other polls of a starting node.
    static let queryFlag: UInt64 = 1 << 61
    private static let retryDelay: Instant.TimeAmount = .milliseconds(100)

    private let localID: NodeID
    private var poll: PeerPoll = PeerPoll(of: [])
    /// The voters in this node's configuration, and in those of its peers.
    private var voters: [NodeID] = []
    private var replied: [NodeID] = []
    /// The number of the last query before this round.
    private var roundStart: UInt64 = 0
    /// The most up-to-date log of this round and of the previous one.
    private var newest: LogPosition = .origin
    private var previous: LogPosition?

    init(localID: NodeID) { self.localID = localID }

    var deadline: Instant { poll.deadline }
    /// The voters that have not replied in this round.
    var pendingVoters: [NodeID] { voters.filter { !replied.contains($0) } }

    mutating func add(voters others: [NodeID]) {
        for voter in others where voter != localID && !voters.contains(voter) {
            voters.append(voter)
            poll.add(voter)
        }
    }

    mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        poll.dueQueries(at: now).map { ($0.node, $0.number | Self.queryFlag) }
    }

    /// Records a voter's reply, which is nil if it was unreachable.
    mutating func record(_ reply: PeerStateReply?, to query: UInt64, from voter: NodeID, at now: Instant) {
        guard query ^ Self.queryFlag > roundStart, !replied.contains(voter) else { return }
        guard let reply else { return poll.schedule(voter, at: now + Self.retryDelay) }
        poll.schedule(voter, at: .never)
        replied.append(voter)
        // Release 0.5.0 does not report its log, and must not block elections during an upgrade.
        let last: LogPosition = reply.logEnd?.last ?? reply.committed
        if last.isAtLeastAsUpToDate(as: newest) { newest = last }
        add(voters: reply.logEnd?.voters ?? [])
    }

    /// Ends a complete round. Returns a position after which no entry of an earlier process was committed.
    mutating func finishRound(at now: Instant) -> LogPosition? {
        guard !voters.isEmpty else { return .origin }
        guard pendingVoters.isEmpty else { return nil }
        let bound: LogPosition? = previous.map { $0.isAtLeastAsUpToDate(as: newest) ? $0 : newest }
        (previous, newest, replied, roundStart) = (newest, .origin, [], poll.lastQuery)
        for voter in voters { poll.schedule(voter, at: bound == nil ? now : now + Self.retryDelay) }
        return bound
    }
}
