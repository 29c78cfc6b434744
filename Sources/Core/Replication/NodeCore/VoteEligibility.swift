// Decides whether a node may vote, which is unsafe after it has lost data. The caller sends the queries to
// peers, passes in their replies, and provides the disk. Each change is written to disk before it takes
// effect.

import Consensus
public import Primitives
public import WAL

/// Tracks whether a node may vote, from startup on.
public struct VoteEligibility: Sendable {
    /// A change to report to the operator.
    public enum Change: Sendable, Equatable {
        /// The node has lost data, so it must catch up with the cluster before it votes again.
        case rejoins(isOldCopy: Bool)
        /// The node has caught up and may vote again.
        case rejoined
        /// The new voter state could not be written to disk. The write is retried a second later.
        case failed(DiskError)
    }

    private static let pollInterval: Instant.TimeAmount = .milliseconds(5)

    /// The voter state in the data directory. Nil if there is none, in which case the node may vote.
    public private(set) var voterState: VoterState?
    /// The bootstrap protocol, which runs only while the node may not vote.
    public private(set) var bootstrap: Bootstrap?
    /// The startup check that asks the peers whether this voter's data directory is stale; nil when it is not
    /// running.
    private var staleDiskCheck: StaleDiskCheck?
    /// Runs while the log has a lost tail. It is created by the first call of `progress`.
    private var lostTailCheck: LostTailCheck?
    /// The voter state to write next.
    private var pendingState: VoterState?
    private var nextWriteAt = Instant.zero
    /// The value of `RaftNode.memberChanges` when the set of peers to query was last updated.
    private var seenMemberChanges: UInt64 = 0

    private let localID: NodeID
    private let newDisk: UInt64

    /// Starts from the voter state in the data directory.
    ///
    /// - Parameters:
    ///   - newDisk: the directory's new disk ID if it turns out to be an older copy; nil if there are no
    ///     peers to query.
    public init(localID: NodeID, peers: [NodeID], voterState: VoterState?, newDisk: UInt64?, at now: Instant)
    {
        self.localID = localID
        self.voterState = voterState
        self.newDisk = newDisk ?? 0
        guard newDisk != nil else { return }
        if isPlanted(.emptyDiskVotes), voterState?.hasVote == false { return }
        if let voterState, !voterState.hasVote {
            bootstrap = Bootstrap(localID: localID, peers: peers, voterState: voterState)
        } else {
            staleDiskCheck = StaleDiskCheck(peers: peers, at: now)
        }
    }

    /// Rules out a bootstrap, because the group is known to exist. A node without a vote catches up instead,
    /// even if all other data directories are empty too.
    public mutating func assumeBootstrapped(_ node: inout RaftNode) {
        if isPlanted(.bootstrapsGroupAgain) { return }
        guard let voterState = bootstrap?.voterState else { return }
        bootstrap = .replaced(localID: localID, voterState: voterState)
        node.rejoin()
    }

    /// When ``progress(_:at:wall:directory:on:)`` is next due.
    public func deadline(of node: borrowing RaftNode) -> Instant {
        if pendingState != nil { return nextWriteAt }
        let startup: Instant? = staleDiskCheck?.deadline(hasVote: !node.replica.raft.abstains)
        return min(startup ?? bootstrap?.deadline ?? .never, lostTailCheck?.deadline ?? .never)
    }

    /// Whether no work remains.
    public var isSettled: Bool {
        bootstrap == nil && staleDiskCheck == nil && lostTailCheck == nil && pendingState == nil
    }

    /// Returns the peers to query now, each with a number that must accompany its reply.
    public mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        (staleDiskCheck?.dueQueries(at: now) ?? bootstrap?.dueQueries(at: now) ?? [])
            + (lostTailCheck?.dueQueries(at: now) ?? [])
    }

    /// Whether the query with this number asks where the peer's log ends.
    public static func asksForLogEnd(_ query: UInt64) -> Bool { query & LostTailCheck.queryFlag != 0 }

    /// Returns this node's reply to a query from `peer`.
    public func stateReply(of node: RaftNode, for peer: NodeID, withLogEnd: Bool = false) -> PeerStateReply {
        let voterState = voterState ?? VoterState(disk: 0, hasVote: true)
        // Report the voter state as unknown if this node has log entries but may not vote. A cluster exists
        // in that case, but this node can't say which disks bootstrapped it.
        let isKnown = voterState.hasVote || node.replica.raft.lastIndex == .zero
        let raft = node.replica.raft
        var reply: PeerStateReply = PeerStateReply(
            voterState: isKnown ? .voterState(voterState) : .none,
            committed: LogPosition(index: raft.commit, term: raft.term(at: raft.commit) ?? .zero),
            lastKnownState: raft.lastKnownState(of: peer))
        if withLogEnd {
            reply.logEnd = PeerStateReply.LogEnd(
                last: voterState.hasVote ? raft.lastPosition : .origin, voters: raft.configuration.allVoters)
        }
        return reply
    }

    /// Handles a peer's reply, which is nil if the peer was unreachable or a different node responded.
    public mutating func handle(
        _ reply: PeerStateReply?, to query: UInt64, from peer: NodeID, _ node: inout RaftNode,
        at now: Instant,
        wall: WallTime
    ) -> Change? {
        guard !Self.asksForLogEnd(query) else {
            lostTailCheck?.record(reply, to: query, from: peer, at: now)
            return nil
        }
        if case .voterState(let other)? = reply?.voterState, let disk = voterState?.disk,
            other.bootstrapDisks.contains(BootstrapDisk(node: localID, disk: disk))
        {
            node.recordBootstrapPeer(peer)
        }
        if staleDiskCheck != nil {
            if let committed = reply?.committed { node.recordCommitted(committed, at: now, wall: wall) }
            var known = reply?.lastKnownState
            if isPlanted(.olderCopyVotes) { known = nil }
            guard let known, node.replica.raft.hasLostState(known, of: peer) else {
                staleDiskCheck?.record(peer, hasReplied: reply != nil, at: now)
                return nil
            }
            node.handleStateLost(reportedBy: peer, at: now, wall: wall)
            let voterState = VoterState(
                disk: newDisk, hasVote: false, bootstrapDisks: voterState?.bootstrapDisks ?? [])
            (pendingState, staleDiskCheck) = (voterState, nil)
            bootstrap = .replaced(localID: localID, voterState: voterState)
            return .rejoins(isOldCopy: true)
        }
        guard bootstrap?.isReplaced == false, pendingState == nil else { return nil }
        let isEmpty = node.replica.raft.lastIndex == .zero
        let response = reply?.voterState ?? .none
        let eligibleState = bootstrap?.handle(response, to: query, from: peer, isEmpty: isEmpty, at: now)
        if let eligibleState { pendingState = eligibleState }
        guard bootstrap?.isReplaced == true else { return nil }
        node.rejoin()
        return .rejoins(isOldCopy: false)
    }

    /// Advances the node towards being allowed to vote, and returns any change to report. Each change is
    /// written to disk before it takes effect.
    public mutating func progress<D: Disk>(
        _ node: inout RaftNode, at now: Instant, wall: WallTime, directory: String, on disk: D
    ) -> Change? {
        progress(&node, at: now, wall: wall) { state throws(DiskError) in
            try state.write(to: directory, on: disk)
            return true
        }
    }

    /// The same for a caller that writes in the background. `write` is polled until the state is durable.
    public mutating func progress(
        _ node: inout RaftNode, at now: Instant, wall: WallTime, write: (VoterState) throws(DiskError) -> Bool
    ) -> Change? {
        // A removed node has no vote to regain.
        if node.isRemoved { (bootstrap, staleDiskCheck, pendingState) = (nil, nil, nil) }
        if seenMemberChanges != node.memberChanges {
            seenMemberChanges = node.memberChanges
            for link in node.links {
                bootstrap?.add(link.id)
                staleDiskCheck?.add(link.id)
            }
        }
        checkLostTail(&node, at: now, wall: wall)
        // A node with an empty log votes only for peers that have replied.
        if node.replica.raft.lastIndex == .zero { staleDiskCheck?.prolong(at: now) }
        if let staleDiskCheck {
            if node.replica.raft.abstains, staleDiskCheck.isSatisfied(at: now) {
                node.becomeEligible(at: now, wall: wall)
            }
            if staleDiskCheck.isOver(at: now) { self.staleDiskCheck = nil }
        }
        if pendingState == nil, node.hasCaughtUp { pendingState = bootstrap?.eligibleState }
        guard let pendingState, now >= nextWriteAt else { return nil }
        do throws(DiskError) {
            guard try write(pendingState) else {
                nextWriteAt = now + Self.pollInterval
                return nil
            }
        } catch {
            nextWriteAt = now + .seconds(1)
            return .failed(error)
        }
        voterState = pendingState
        self.pendingState = nil
        guard pendingState.hasVote else {
            node.rejoin()
            return nil
        }
        let wasReplaced = bootstrap?.isReplaced == true
        bootstrap = nil
        node.becomeEligible(at: now, wall: wall)
        return wasReplaced ? .rejoined : nil
    }

    private mutating func checkLostTail(_ node: inout RaftNode, at now: Instant, wall: WallTime) {
        guard node.replica.raft.lostTail != nil, !node.isRemoved else { return lostTailCheck = nil }
        var check: LostTailCheck = lostTailCheck ?? LostTailCheck(localID: localID)
        check.add(voters: node.replica.raft.configuration.allVoters)
        if let last = check.finishRound(at: now) { node.step(.peerLogsEnd(last), now, wall) }
        lostTailCheck = check
    }

    /// Explains to the operator why the node can't help to elect a leader, although it has a vote.
    public func lostTailReason(of node: borrowing RaftNode, name: (NodeID) -> String) -> String? {
        guard let pending = lostTailCheck?.pendingVoters, !pending.isEmpty, node.replica.raft.leader == nil
        else { return nil }
        return "the last write to its log is incomplete, and may have been acknowledged; it votes only for a "
            + "node that has that write, unless no voter has it; waiting for: "
            + pending.map(name).joined(separator: ", ") + " (if they are lost, use parley recover)"
    }

    /// Explains to the operator why the node may not vote; nil if it may, or soon will.
    public func abstentionReason(name: (NodeID) -> String) -> String? {
        guard let bootstrap else { return nil }
        if bootstrap.isReplaced {
            return "its data directory has lost data, and the node has not caught up with the leader yet; "
                + "if most voters have lost their data, use parley recover and restore"
        }
        let names = bootstrap.pendingPeers.map(name).joined(separator: ", ")
        return names.isEmpty
            ? "the first member is about to bootstrap the cluster"
            : "a new cluster starts only after all members have reported an empty data directory; "
                + "waiting for: \(names) (down, or holding data)"
    }
}

extension Configuration {
    /// The voters, including the outgoing ones of a joint configuration.
    fileprivate var allVoters: [NodeID] { members.filter(isVoter) }
}
