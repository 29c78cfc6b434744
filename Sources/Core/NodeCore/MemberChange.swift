// Moves the Raft configuration towards the agreed member list, one configuration change at a time. The
// current leader derives each step from the log and the list alone, so a change survives a change of leader
// and is cancelled by reverting the list.

public import Consensus
public import Primitives
public import Replication
public import Store
import Wire

/// The leader's next step in a membership change.
public enum MemberStep: Equatable, Sendable {
    /// The configuration matches the member list.
    case done
    /// Propose this configuration.
    case become(Configuration)
    /// This node is being removed or demoted, so it must transfer leadership first.
    case handOver(to: NodeID)
    /// Wait: the new voters have not caught up, or too few voters are reachable.
    case wait(for: [NodeID])
}

extension MemberStep {
    /// Returns the next step towards `list`.
    ///
    /// - Parameters:
    ///   - localID: the leader.
    ///   - peers: the leader's view of its peers.
    ///   - lag: the maximum number of entries by which a peer may lag and still count as caught up.
    ///   - isReachable: whether a peer has responded recently.
    public static func next(
        to list: ClusterMembers, from configuration: Configuration, own: NodeID, commit: LogIndex,
        _ peers: [PeerView], lag: UInt64 = 1_000, isHere: (PeerView) -> Bool
    ) -> MemberStep {
        let staying = list.staying
        let voters = staying.filter { $0.part == .voter }.map(\.id)
        // A peer that abstains after losing its disk can't help commit anything, so no quorum may depend on
        // it.
        let ready = peers.filter { peer in
            isHere(peer) && peer.confirmsRounds && peer.state == .replicate && peer.match + lag >= commit
        }.map(\.id)
        // A leader that is being removed lets another node take the step that would end its leadership.
        let heir = voters.first { configuration.voters.contains($0) && ready.contains($0) }
        func byHeir(_ next: Configuration) -> MemberStep {
            voters.contains(own) ? .become(next) : heir.map { .handOver(to: $0) } ?? .become(next)
        }
        // A new member is a learner until it has caught up, and a demoted voter remains as a learner.
        let settled = Configuration(voters: configuration.voters, learners: staying.map(\.id))
        if configuration.isJoint { return byHeir(settled) }
        if configuration != settled { return .become(settled) }
        if configuration.voters == voters { return .done }
        // Change all voters at once, so that their number never drops below both the old and the new count.
        var missing = voters.filter { !configuration.isVoter($0) && !ready.contains($0) }
        if isPlanted(.votesBeforeItHolds) { missing = [] }
        guard missing.isEmpty else { return .wait(for: missing) }
        // Starting a change that can't be completed would make the cluster unavailable.
        let both = Quorum(voters: voters, outgoing: configuration.voters)
        func isReady(_ node: NodeID) -> Bool { node == own || ready.contains(node) }
        var canComplete = both.isReached(by: isReady)
        if isPlanted(.waitsForAllVoters), !voters.allSatisfy(isReady) { canComplete = false }
        guard canComplete else { return .wait(for: voters.filter { !isReady($0) }) }
        return byHeir(
            Configuration(voters: voters, outgoing: configuration.voters, learners: staying.map(\.id)))
    }
}

/// A node's progress in a membership change.
struct MemberChange: Sendable {
    /// The token of this type's own reads. The caller's tokens count up from 1.
    static let token = UInt64.max - 2
    /// The interval at which the leader checks whether it can take the next step.
    static let pause = Instant.Span.milliseconds(50)
    /// The delay before a leadership transfer is retried, because writes are blocked during a transfer.
    static let patience = Instant.Span.seconds(5)

    /// When the leader checks next.
    var looksAt = Instant.never
    /// The list version, configuration and term for which no step remained.
    private var settled: (version: UInt64, configuration: LogIndex, term: Term) = (0, .zero, .zero)
    /// The list version and configuration that the links reflect, and whether the configuration was applied
    /// by then.
    private var followed: (version: UInt64, configuration: LogIndex, isApplied: Bool) = (0, .zero, false)

    mutating func settle(_ version: UInt64, _ configuration: LogIndex, _ term: Term) {
        settled = (version, configuration, term)
        looksAt = .never
    }

    func isSettled(_ version: UInt64, _ configuration: LogIndex, _ term: Term) -> Bool {
        settled == (version, configuration, term)
    }

    /// Records the values and returns whether they changed.
    mutating func follow(_ version: UInt64, _ configuration: LogIndex, isApplied: Bool) -> Bool {
        defer { followed = (version, configuration, isApplied) }
        return followed != (version, configuration, isApplied)
    }
}

extension Replica {
    /// The cluster's members, including departing ones that are still in the Raft configuration.
    public var members: [ClusterMember] {
        keyspace.memberList.all.filter { $0.part != .leaver || raft.configuration.contains($0.id) }
    }

    /// Whether a node was a member and its removal is committed.
    public func hasRemoved(_ node: NodeID) -> Bool {
        keyspace.memberList.hasRemoved(node) && !configuration.contains(node)
    }
}

extension Node {
    /// On the leader, takes the next step towards the agreed member list.
    mutating func changeMembers(_ now: Instant, _ wall: WallTime) {
        guard replica.raft.role == .leader else { return }
        let (version, term) = (replica.keyspace.memberList.version, replica.raft.term)
        let index = replica.raft.configurationIndex
        if changing.isSettled(version, index, term) { return }
        guard changing.looksAt == .never || now >= changing.looksAt else { return }
        changing.looksAt = now + MemberChange.pause
        // Take one step at a time, and none before this leader has committed an entry of its term.
        var isCommitted = index <= replica.raft.commit
        if isPlanted(.changesMembersInParallel) { isCommitted = true }
        if isPlanted(.leavesJointAgain), replica.configuration.isJoint, !replica.raft.configuration.isJoint {
            return step(.changeMembers(replica.raft.configuration), now, wall)
        }
        var isReady = replica.raft.isReady
        if isPlanted(.changesMembersEarly) { isReady = true }
        guard isReady, isCommitted, replica.raft.transferTarget == nil else { return }
        switch memberStep(at: now) {
        case .done: changing.settle(version, index, term)
        case .become(let next): step(.changeMembers(next), now, wall)
        case .handOver(let heir):
            changing.looksAt = now + MemberChange.patience
            step(.transferLeadership(to: heir), now, wall)
        case .wait:
            // Only the responses to a read round reveal which peers are not abstaining.
            guard replica.raft.readRounds == 0 else { return }
            step(.read(token: MemberChange.token, deadline: now + MemberChange.patience), now, wall)
        }
    }

    /// Handles a peer's report that this node was removed. The node stops campaigning and sending requests.
    public mutating func leave(as peer: NodeID, at now: Instant, wall: WallTime) {
        isRemoved = true
        rejoining = nil
        step(.removed(by: peer), now, wall)
    }

    /// Returns this leader's next step in a membership change.
    public func memberStep(at now: Instant) -> MemberStep {
        let raft = replica.raft
        return .next(
            to: replica.keyspace.memberList, from: raft.configuration, own: own, commit: raft.commit,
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
    public mutating func meet(_ peer: NodeID) -> Bool {
        guard peer != own, !replica.hasRemoved(peer) else { return false }
        guard linkPlace(peer) == nil else { return true }
        addLink(to: peer)
        memberChanges += 1
        return true
    }

    private mutating func addLink(to peer: NodeID) {
        let place = links.firstIndex { $0.id > peer } ?? links.count
        links.insert(PeerLink(peer), at: place)
        persistFor.insert(0, at: place)
    }

    /// Updates the links to match the member list. A joining node is linked before it is in the
    /// configuration, and a departing one until its removal is committed.
    mutating func followMembers() {
        let index = replica.raft.configurationIndex
        let isApplied = index <= replica.keyspace.appliedIndex
        guard changing.follow(replica.keyspace.memberList.version, index, isApplied: isApplied) else {
            return
        }
        memberChanges += 1
        for place in links.indices.reversed() where replica.hasRemoved(links[place].id) {
            if isPlanted(.leadsRemovedMembers) { continue }
            for request in links[place].releaseHeld() {
                let envelope = Envelope(
                    cluster: cluster, from: own, to: links[place].id, incarnation: incarnation, batch: 0,
                    messages: [])
                pending.append(.answer(request.id, envelope, wantsJSON: request.wantsJSON))
            }
            clearForeignHistory(of: links[place].id)
            links.remove(at: place)
            persistFor.remove(at: place)
        }
        for member in replica.members where member.id != own && linkPlace(member.id) == nil {
            addLink(to: member.id)
        }
    }
}
