// The way from the members that there are to those that were agreed upon: one step of consensus after the
// other, each chosen by whoever leads then, from nothing but the log and the list. So a change goes on under
// the next leader, and ends when the list is changed back.

public import Consensus
public import Primitives
public import Replication
public import Store
import Wire

/// What the leader can do next about the members.
public enum MemberStep: Equatable, Sendable {
    /// The members are those that were agreed upon.
    case done
    /// These are to be the members next.
    case become(Configuration)
    /// This node is to go, or to lose its vote: another one has to lead first.
    case handOver(to: NodeID)
    /// Nothing yet: those who are to vote don't hold everything, or too few voters can be reached.
    case wait(for: [NodeID])
}

extension MemberStep {
    /// The next step towards `list`.
    ///
    /// - Parameters:
    ///   - own: who leads.
    ///   - peers: what it knows of the others.
    ///   - lag: who lacks no more entries than this, under way as they are, holds everything.
    ///   - isHere: whether a peer was heard just now.
    public static func next(
        to list: ClusterMembers, from configuration: Configuration, own: NodeID, commit: LogIndex,
        _ peers: [PeerView], lag: UInt64 = 1_000, isHere: (PeerView) -> Bool
    ) -> MemberStep {
        let staying = list.staying
        let voters = staying.filter { $0.part == .voter }.map(\.id)
        // One that abstains, since it has lost its disk, can't help to commit anything: nobody may need it.
        let ready = peers.filter { peer in
            isHere(peer) && peer.confirmsRounds && peer.state == .replicate && peer.match + lag >= commit
        }.map(\.id)
        // Who leads and is to go lets another one take the step that it would not survive as a leader.
        let heir = voters.first { configuration.voters.contains($0) && ready.contains($0) }
        func byHeir(_ next: Configuration) -> MemberStep {
            voters.contains(own) ? .become(next) : heir.map { .handOver(to: $0) } ?? .become(next)
        }
        // Who comes is a learner until it holds everything, and who loses its vote stays one.
        let settled = Configuration(voters: configuration.voters, learners: staying.map(\.id))
        if configuration.isJoint { return byHeir(settled) }
        if configuration != settled { return .become(settled) }
        if configuration.voters == voters { return .done }
        // All of them at once, so that there are never fewer voters than before and after.
        var missing = voters.filter { !configuration.isVoter($0) && !ready.contains($0) }
        if isPlanted(.votesBeforeItHolds) { missing = [] }
        guard missing.isEmpty else { return .wait(for: missing) }
        // To begin what can't be ended would stop the cluster.
        let both = Quorum(voters: voters, outgoing: configuration.voters)
        func isReady(_ node: NodeID) -> Bool { node == own || ready.contains(node) }
        var canComplete = both.isReached(by: isReady)
        if isPlanted(.waitsForAllVoters), !voters.allSatisfy(isReady) { canComplete = false }
        guard canComplete else { return .wait(for: voters.filter { !isReady($0) }) }
        return byHeir(
            Configuration(voters: voters, outgoing: configuration.voters, learners: staying.map(\.id)))
    }
}

/// How far a node is with them.
struct MemberChange: Sendable {
    /// What the node reads for this has this token; the owner's requests count from 1 up.
    static let token = UInt64.max - 2
    /// How often the leader looks whether the next step can be taken.
    static let pause = Instant.Span.milliseconds(50)
    /// How long it waits before it tries again to hand over: nobody writes meanwhile.
    static let patience = Instant.Span.seconds(5)

    /// When it does so next.
    var looksAt = Instant.never
    /// For which list and configuration, and in which term, there was nothing left to do.
    private var settled: (version: UInt64, configuration: LogIndex, term: Term) = (0, .zero, .zero)
    /// For which of them the links are made, and whether the configuration was applied by then.
    private var followed: (version: UInt64, configuration: LogIndex, isApplied: Bool) = (0, .zero, false)

    mutating func settle(_ version: UInt64, _ configuration: LogIndex, _ term: Term) {
        settled = (version, configuration, term)
        looksAt = .never
    }

    func isSettled(_ version: UInt64, _ configuration: LogIndex, _ term: Term) -> Bool {
        settled == (version, configuration, term)
    }

    /// Whether that is news.
    mutating func follow(_ version: UInt64, _ configuration: LogIndex, isApplied: Bool) -> Bool {
        defer { followed = (version, configuration, isApplied) }
        return followed != (version, configuration, isApplied)
    }
}

extension Replica {
    /// Those who belong to the cluster, and those who go, until consensus lets go of them.
    public var members: [ClusterMember] {
        keyspace.memberList.all.filter { $0.part != .leaver || raft.configuration.contains($0.id) }
    }

    /// Whether a node once belonged to the cluster, and all agree that it does not any more.
    public func hasRemoved(_ node: NodeID) -> Bool {
        keyspace.memberList.hasRemoved(node) && !configuration.contains(node)
    }
}

extension Node {
    /// As leader: takes the next step towards the members that were agreed upon.
    mutating func changeMembers(_ now: Instant, _ wall: WallTime) {
        guard replica.raft.role == .leader else { return }
        let (version, term) = (replica.keyspace.memberList.version, replica.raft.term)
        let index = replica.raft.configurationIndex
        if changing.isSettled(version, index, term) { return }
        guard changing.looksAt == .never || now >= changing.looksAt else { return }
        changing.looksAt = now + MemberChange.pause
        // One step after the other, and none before this leader knows what is committed.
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
            // Only answers to a round of reads tell who takes part in decisions.
            guard replica.raft.readRounds == 0 else { return }
            step(.read(token: MemberChange.token, deadline: now + MemberChange.patience), now, wall)
        }
    }

    /// A peer says that this node belongs to the cluster no more: it asks for no votes, and for nothing else.
    public mutating func leave(as peer: NodeID, at now: Instant, wall: WallTime) {
        isRemoved = true
        rejoining = nil
        step(.removed(by: peer), now, wall)
    }

    /// What this node, as leader, can do next about the members.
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

    /// A node speaks for the cluster that is no member as far as this one knows, which was away while the
    /// members changed, or has lost its disk. It is heard: thesis 4.1, "servers process incoming RPC requests
    /// without consulting their current configurations", else nobody might be left who can bring this node
    /// what it lacks, or need its vote. False if all agree that the other one is no member any more.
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

    /// Makes the links those to the present members: who is to come is heard before the log says so, and who
    /// goes until all agree.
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
