// A proxy may close a connection at any time, so the end of the leader's connections only makes a follower
// send it a request. The follower campaigns early if that fails too.
import Consensus
import Primitives

/// A follower's knowledge of a leader that has no connection to it.
struct LeaderCheck: Sendable {
    /// A request may fail only because its own connection was closed too, or because a proxy has a hiccup.
    static let maxFailures: Int = 3
    /// Behind a proxy that closes each connection, one check in this time is enough while heartbeats arrive.
    static let interval: Instant.TimeAmount = .seconds(1)
    /// For this long after a needless check, a slow response is no reason to campaign.
    static let memory: Instant.TimeAmount = .seconds(30)

    /// The leader, from the end of its last connection until its next request.
    var suspect: NodeID?
    /// The unanswered request.
    var request: (peer: NodeID, batch: UInt64, sentAt: Instant)?
    var failures: Int = 0
    /// When the first of those requests was sent.
    var startedAt: Instant = .zero
    /// When a deferred check begins, or the running one is overdue.
    var deadline: Instant = .never
    var confirmedAt: Instant?
    /// The pre-vote requests that wait for the result, at most one from each peer.
    var preVotes: [Message] = []

    func wasConfirmed(within duration: Instant.TimeAmount, at now: Instant) -> Bool {
        confirmedAt.map { now - $0 < duration } ?? false
    }
}

extension RaftNode {
    mutating func handleDisconnection(of peer: NodeID, _ now: Instant, _ wall: WallTime) {
        guard peer == replica.raft.leader, replica.raft.configuration.isVoter(localID) else { return }
        leaderCheck.suspect = peer
        guard leaderCheck.wasConfirmed(within: LeaderCheck.interval, at: now) else { return checkLeader(now) }
        guard !replica.raft.isQuiescent else { return }
        leaderCheck.deadline = now + replica.raft.options.heartbeatInterval * 2
    }

    /// Returns whether a message must wait, because it is a pre-vote request and the leader may be gone.
    mutating func awaitsLeaderCheck(_ message: PeerMessage, from peer: NodeID, _ now: Instant) -> Bool {
        guard leaderCheck.suspect == replica.raft.leader, case .consensus(let message) = message,
            message.from == peer, case .voteRequest(let request) = message.body, request.isPreVote
        else { return false }
        checkLeader(now)
        guard leaderCheck.deadline != .never else { return false }
        leaderCheck.preVotes.removeAll { $0.from == peer }
        leaderCheck.preVotes.append(message)
        return true
    }

    mutating func recordCheckResponse(from peer: NodeID, to batch: UInt64, _ now: Instant, _ wall: WallTime) {
        guard let request = leaderCheck.request, request.peer == peer, request.batch == batch else { return }
        leaderCheck.request = nil
        leaderCheck.confirmedAt = now
        endLeaderCheck(suspect: leaderCheck.suspect, now, wall)
    }

    /// Handles the failure of any request.
    mutating func recordCheckFailure(
        of peer: NodeID, _ batch: UInt64, reached: Bool, _ now: Instant, _ wall: WallTime
    ) {
        let isCheck: Bool = leaderCheck.request.map { $0.peer == peer && $0.batch == batch } ?? false
        if isCheck { leaderCheck.request = nil }
        guard peer == leaderCheck.suspect, peer == replica.raft.leader else { return }
        if isCheck { leaderCheck.failures += reached ? 1 : LeaderCheck.maxFailures }
        guard leaderCheck.failures >= LeaderCheck.maxFailures else { return checkLeader(now) }
        giveUpLeader(peer, now, wall)
    }

    mutating func expireLeaderCheck(_ now: Instant, _ wall: WallTime) {
        leaderCheck.deadline = .never
        guard let leader = leaderCheck.suspect, leader == replica.raft.leader else {
            return endLeaderCheck(suspect: nil, now, wall)
        }
        guard hasRunningCheck(of: leader, now) else { return checkLeader(now) }
        // The address of a killed container vanishes, and a load balancer retries before it responds.
        guard leaderCheck.wasConfirmed(within: LeaderCheck.memory, at: now) else {
            return giveUpLeader(leader, now, wall)
        }
        endLeaderCheck(suspect: leader, now, wall)
    }

    mutating func endLeaderCheck(suspect: NodeID?, _ now: Instant, _ wall: WallTime) {
        (leaderCheck.suspect, leaderCheck.failures, leaderCheck.deadline) = (suspect, 0, .never)
        let preVotes: [Message] = leaderCheck.preVotes
        leaderCheck.preVotes = []
        for message in preVotes { step(.received(.consensus(message), from: message.from), now, wall) }
    }

    private mutating func hasRunningCheck(of leader: NodeID, _ now: Instant) -> Bool {
        leaderCheck.request.map { $0.peer == leader && now - $0.sentAt < LeaderCheck.interval } ?? false
    }

    private mutating func checkLeader(_ now: Instant) {
        guard let leader = leaderCheck.suspect, let index = linkIndex(leader),
            !hasRunningCheck(of: leader, now)
        else { return }
        if leaderCheck.failures == 0 { leaderCheck.startedAt = now }
        leaderCheck.request = (leader, postAhead([], link: index), now)
        // By then, a running leader has connected again for a heartbeat.
        leaderCheck.deadline =
            now + replica.raft.options.heartbeatInterval * 2 + (links[index].roundTrip ?? .zero) * 3
    }

    private mutating func giveUpLeader(_ leader: NodeID, _ now: Instant, _ wall: WallTime) {
        if replica.limits.quiescenceDelay != nil { wake(at: now, wall: wall) }
        // The random delay before the campaign has been running during the check, as far as it still
        // separates the voters.
        let overlap: Instant.TimeAmount = min(
            now - leaderCheck.startedAt,
            Instant.TimeAmount(nanoseconds: replica.raft.options.disconnectDelay.upperBound.nanoseconds / 2))
        step(.peerDisconnected(leader), now.earlier(by: overlap), wall)
        endLeaderCheck(suspect: nil, now, wall)
    }
}
