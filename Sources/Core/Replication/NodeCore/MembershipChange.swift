// Moves the Raft configuration towards the agreed member list, one configuration change at a time. The
// current leader derives each step from the log and the list alone, so a change survives a change of leader
// and is cancelled by reverting the list.

public import Consensus
public import Primitives
public import Store

/// The leader's next step in a membership change.
public enum MembershipStep: Equatable, Sendable {
    /// The configuration matches the member list.
    case done
    /// Propose this configuration.
    case propose(Configuration)
    /// This node is being removed or demoted, so it must transfer leadership first.
    case transferLeadership(to: NodeID)
    /// Wait: the new voters have not caught up, or too few voters are reachable.
    case wait(for: [NodeID])
}

extension MembershipStep {
    /// Returns the next step towards `list`.
    ///
    /// - Parameters:
    ///   - localID: the leader.
    ///   - peers: the leader's view of its peers.
    ///   - lag: the maximum number of entries by which a peer may lag and still count as caught up.
    ///   - isReachable: whether a peer has responded recently.
    public static func next(
        to list: ClusterMembers, from configuration: Configuration, localID: NodeID, commit: LogIndex,
        _ peers: [PeerView], lag: UInt64 = 1_000, isReachable: (PeerView) -> Bool
    ) -> MembershipStep {
        let staying = list.active
        let voters = staying.filter { $0.role == .voter }.map(\.id)
        // Find the peers that are reachable and caught up. Exclude a peer that abstains after losing its
        // disk, because it can't help commit anything.
        let ready = peers.filter { peer in
            // After a failed request, a peer is probed until the next entry, which an idle group never gets.
            isReachable(peer) && peer.confirmsRounds
                && peer.match + (peer.state == .replicate ? lag : 0) >= commit
        }.map(\.id)
        // If the next configuration would end this node's leadership, transfer leadership first and let the
        // new leader propose it.
        let transferee = voters.first { configuration.voters.contains($0) && ready.contains($0) }
        func proposeOrTransfer(_ next: Configuration) -> MembershipStep {
            voters.contains(localID)
                ? .propose(next) : transferee.map { .transferLeadership(to: $0) } ?? .propose(next)
        }
        // A new member is a learner until it has caught up, and a demoted voter remains as a learner.
        let settled = Configuration(voters: configuration.voters, learners: staying.map(\.id))
        if configuration.isJoint { return proposeOrTransfer(settled) }
        if configuration != settled { return .propose(settled) }
        if configuration.voters == voters { return .done }
        // Change all voters in one joint consensus step, so that the cluster never has fewer voters than both
        // the old and the new configuration.
        var missing = voters.filter { !configuration.isVoter($0) && !ready.contains($0) }
        if isPlanted(.votesBeforeItHolds) { missing = [] }
        guard missing.isEmpty else { return .wait(for: missing) }
        // Start joint consensus only if majorities of both the old and the new voters are ready. Otherwise
        // the cluster would become unavailable.
        let both = Quorum(voters: voters, outgoing: configuration.voters)
        func isReady(_ node: NodeID) -> Bool { node == localID || ready.contains(node) }
        var canComplete = both.isReached(by: isReady)
        if isPlanted(.waitsForAllVoters), !voters.allSatisfy(isReady) { canComplete = false }
        guard canComplete else { return .wait(for: voters.filter { !isReady($0) }) }
        return proposeOrTransfer(
            Configuration(voters: voters, outgoing: configuration.voters, learners: staying.map(\.id)))
    }
}

/// A node's progress in a membership change.
struct MembershipChange: Sendable {
    /// The request token for reads issued by a membership change. It can't collide with the caller's tokens,
    /// which count up from 1.
    static let token = UInt64.max - 2
    /// The interval at which the leader checks whether it can take the next step.
    static let pollInterval = Instant.TimeAmount.milliseconds(50)
    /// The delay before a leadership transfer is retried, because writes are blocked during a transfer.
    static let transferRetryDelay = Instant.TimeAmount.seconds(5)

    /// When the leader next checks whether the membership change can proceed.
    var nextCheck = Instant.never
    /// The member list version, configuration index and term at which the membership change was last found to
    /// be complete.
    private var settled: (version: UInt64, configuration: LogIndex, term: Term) = (0, .zero, .zero)
    /// The member list version and configuration index for which the peer links were last updated, and
    /// whether that configuration had been applied.
    private var followed: (version: UInt64, configuration: LogIndex, isApplied: Bool) = (0, .zero, false)

    mutating func settle(_ version: UInt64, _ configuration: LogIndex, _ term: Term) {
        settled = (version, configuration, term)
        nextCheck = .never
    }

    func isSettled(_ version: UInt64, _ configuration: LogIndex, _ term: Term) -> Bool {
        settled == (version, configuration, term)
    }

    /// Records the member list version and configuration that the peer links reflect. Returns whether any
    /// argument differs from the last call.
    mutating func follow(_ version: UInt64, _ configuration: LogIndex, isApplied: Bool) -> Bool {
        defer { followed = (version, configuration, isApplied) }
        return followed != (version, configuration, isApplied)
    }
}

extension Replica {
    /// The cluster's members, including departing ones that are still in the Raft configuration.
    public var members: [ClusterMember] {
        keyspace.memberList.all.filter { $0.role != .leaver || raft.configuration.contains($0.id) }
    }

    /// Whether a node was a member and its removal is committed.
    public func hasRemoved(_ node: NodeID) -> Bool {
        keyspace.memberList.hasRemoved(node) && !configuration.contains(node)
    }
}

extension RaftNode {
    /// On the leader, takes the next step towards the agreed member list.
    mutating func changeMembers(_ now: Instant, _ wall: WallTime) {
        guard replica.raft.role == .leader else { return }
        let (version, term) = (replica.keyspace.memberList.version, replica.raft.term)
        let index = replica.raft.configurationIndex
        if membershipChange.isSettled(version, index, term) { return }
        guard membershipChange.nextCheck == .never || now >= membershipChange.nextCheck else { return }
        membershipChange.nextCheck = now + MembershipChange.pollInterval
        // Take one step at a time, and none before this leader has committed an entry of its term.
        var isCommitted = index <= replica.raft.commit
        if isPlanted(.changesMembersInParallel) { isCommitted = true }
        if isPlanted(.leavesJointAgain), replica.configuration.isJoint, !replica.raft.configuration.isJoint {
            return step(.changeMembers(replica.raft.configuration), now, wall)
        }
        var isReady = replica.isReady
        if isPlanted(.changesMembersEarly) { isReady = true }
        guard isReady, isCommitted, replica.raft.transferTarget == nil else { return }
        switch membershipStep(at: now) {
        case .done: membershipChange.settle(version, index, term)
        case .propose(let next): step(.changeMembers(next), now, wall)
        case .transferLeadership(let transferee):
            membershipChange.nextCheck = now + MembershipChange.transferRetryDelay
            step(.transferLeadership(to: transferee), now, wall)
        case .wait:
            // Start a ReadIndex heartbeat round if there has been none in this term. Only its responses show
            // which peers can count towards a quorum.
            guard replica.raft.readRounds == 0 else { return }
            step(
                .read(token: MembershipChange.token, deadline: now + MembershipChange.transferRetryDelay),
                now, wall)
        }
    }

    /// Handles a peer's report that this node was removed. The node stops campaigning and sending requests.
    public mutating func handleRemoval(reportedBy peer: NodeID, at now: Instant, wall: WallTime) {
        isRemoved = true
        rejoining = nil
        step(.removed(by: peer), now, wall)
    }

    /// Returns this leader's next step in a membership change.
    public func membershipStep(at now: Instant) -> MembershipStep {
        let raft = replica.raft
        return .next(
            to: replica.keyspace.memberList, from: raft.configuration, localID: localID, commit: raft.commit,
            raft.peers, lag: replica.limits.joiningLag
        ) { peer in
            !raft.outOfServicePeers.contains(peer.id)
                && peer.lastContact.map { now - $0 < .milliseconds(500) } ?? false
        }
    }

    /// Accepts a peer that is not in this node's member list, because this node missed a membership change or
    /// lost its disk. Thesis 4.1: "servers process incoming RPC requests without consulting their current
    /// configurations". Otherwise this node might never catch up, or its vote might be missing. Returns false
    /// if the peer's removal is committed.
    public mutating func acceptPeer(_ peer: NodeID) -> Bool {
        guard peer != localID, !replica.hasRemoved(peer) else { return false }
        guard linkIndex(peer) == nil else { return true }
        addLink(to: peer)
        memberChanges += 1
        return true
    }

    private mutating func addLink(to peer: NodeID) {
        let index = links.firstIndex { $0.id > peer } ?? links.count
        links.insert(PeerLink(peer), at: index)
        persistFor.insert(0, at: index)
    }

    /// Updates the peer links to match the member list. A joining node gets a link before it is in the Raft
    /// configuration, and a departing node keeps its link until its removal is committed.
    mutating func updateLinks() {
        let index = replica.raft.configurationIndex
        let isApplied = index <= replica.keyspace.appliedIndex
        guard membershipChange.follow(replica.keyspace.memberList.version, index, isApplied: isApplied) else {
            return
        }
        memberChanges += 1
        for index in links.indices.reversed() where replica.hasRemoved(links[index].id) {
            if isPlanted(.leadsRemovedMembers) { continue }
            for request in links[index].releaseHeld() {
                let envelope = Envelope(
                    cluster: cluster, from: localID, to: links[index].id, incarnation: incarnation, batch: 0,
                    messages: [])
                pending.append(.respond(request.id, envelope))
            }
            clearForeignHistory(of: links[index].id)
            links.remove(at: index)
            persistFor.remove(at: index)
        }
        for member in replica.members where member.id != localID && linkIndex(member.id) == nil {
            addLink(to: member.id)
        }
    }
}
