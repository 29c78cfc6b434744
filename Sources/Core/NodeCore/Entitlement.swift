// Whether a node has its vote, and what it does to have it. The owner carries questions and answers, and
// lends the disk to which each change is written before it counts.

import Consensus
public import Primitives
import Replication
public import WAL

/// What a node knows of its own vote, from its start on.
public struct Entitlement: Sendable {
    /// What people should know of a change.
    public enum News: Sendable, Equatable {
        /// The folder has less than the node once had: it rejoins.
        case rejoins(isOldCopy: Bool)
        /// The node holds everything again.
        case isBack
        /// The change could not be written down; it is tried again a second later.
        case failed(DiskError)
    }

    /// What the data folder knows; nil if nothing, and so the node has its vote.
    public private(set) var standing: Standing?
    /// Exists while the node has no vote.
    public private(set) var founding: Founding?
    /// Exists while others may know better than a folder that has a vote.
    private var recalling: Recalling?
    /// What is to be written down next.
    private var draft: Standing?
    private var writesAt = Instant.zero
    /// The node's count of membership changes when its peers were last added to those that are asked.
    private var followedChanges: UInt64 = 0

    private let own: NodeID
    private let newDisk: UInt64

    /// Begins with what the folder says.
    ///
    /// - Parameters:
    ///   - newDisk: what the folder is called from now on if it turns out to be an older copy; nil if there
    ///     is nobody to ask.
    public init(own: NodeID, peers: [NodeID], standing: Standing?, newDisk: UInt64?, at now: Instant) {
        self.own = own
        self.standing = standing
        self.newDisk = newDisk ?? 0
        guard newDisk != nil else { return }
        if isPlanted(.emptyDiskVotes), standing?.hasVote == false { return }
        if let standing, !standing.hasVote {
            founding = Founding(own: own, peers: peers, standing: standing)
        } else {
            recalling = Recalling(peers: peers, at: now)
        }
    }

    /// When ``progress(_:at:wall:folder:on:)`` has something to do without anything else happening.
    public func deadline(of node: borrowing Node) -> Instant {
        if draft != nil { return writesAt }
        if let recalling { return recalling.deadline(hasVote: !node.replica.raft.abstains) }
        return founding?.deadline ?? .never
    }

    /// Whether there is nothing to do any more.
    public var isSettled: Bool { founding == nil && recalling == nil && draft == nil }

    /// Whom to ask now, each under a number that its answer is to be told with.
    public mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        recalling?.questions(at: now) ?? founding?.questions(at: now) ?? []
    }

    /// What this node says to another one that asks.
    public func testimony(of node: Node, for peer: NodeID) -> Testimony {
        let standing = standing ?? Standing(disk: 0, hasVote: true)
        // Who has entries and no vote can say neither that there is no cluster nor who founded it.
        let isKnown = standing.hasVote || node.replica.raft.lastIndex == .zero
        let raft = node.replica.raft
        return Testimony(
            standing: isKnown ? .standing(standing) : .none,
            committed: LogPosition(index: raft.commit, term: raft.term(at: raft.commit) ?? .zero),
            recollection: raft.recollection(of: peer))
    }

    /// A member has answered; nil if it was not reached, or somebody else was.
    public mutating func take(
        _ testimony: Testimony?, to question: UInt64, from peer: NodeID, _ node: inout Node, at now: Instant,
        wall: WallTime
    ) -> News? {
        if case .standing(let other)? = testimony?.standing, let disk = standing?.disk,
            other.founders.contains(Founder(node: own, disk: disk))
        {
            node.historyGuard.cofounders.insert(peer)
        }
        if recalling != nil {
            if let committed = testimony?.committed { node.hear(committed, at: now, wall: wall) }
            var known = testimony?.recollection
            if isPlanted(.olderCopyVotes) { known = nil }
            guard let known, node.replica.raft.hasForgotten(known, of: peer) else {
                recalling?.note(peer, hasAnswered: testimony != nil, at: now)
                return nil
            }
            node.forget(as: peer, at: now, wall: wall)
            let standing = Standing(disk: newDisk, hasVote: false, founders: standing?.founders ?? [])
            (draft, recalling) = (standing, nil)
            founding = .replaced(own: own, standing: standing)
            return .rejoins(isOldCopy: true)
        }
        guard founding?.isReplaced == false else { return nil }
        let isEmpty = node.replica.raft.lastIndex == .zero
        let answer = testimony?.standing ?? .none
        let entitled = founding?.take(answer, to: question, from: peer, isEmpty: isEmpty, at: now)
        if let entitled { draft = entitled }
        guard founding?.isReplaced == true else { return nil }
        node.rejoin()
        return .rejoins(isOldCopy: false)
    }

    /// Does what has become possible. Each change is on disk before it counts.
    public mutating func progress<D: Disk>(
        _ node: inout Node, at now: Instant, wall: WallTime, folder: String, on disk: D
    ) -> News? {
        // Who was removed has no vote to ask for.
        if node.isRemoved { (founding, recalling, draft) = (nil, nil, nil) }
        if followedChanges != node.memberChanges {
            followedChanges = node.memberChanges
            for link in node.links {
                founding?.add(link.id)
                recalling?.add(link.id)
            }
        }
        if let recalling {
            if node.replica.raft.abstains, recalling.isSatisfied(at: now) {
                node.entitle(at: now, wall: wall)
            }
            if recalling.isOver(at: now) { self.recalling = nil }
        }
        if draft == nil, node.hasCaughtUp { draft = founding?.entitled }
        guard let draft, now >= writesAt else { return nil }
        do throws(DiskError) {
            try draft.write(to: folder, on: disk)
        } catch {
            writesAt = now + .seconds(1)
            return .failed(error)
        }
        standing = draft
        self.draft = nil
        guard draft.hasVote else {
            node.rejoin()
            return nil
        }
        let wasReplaced = founding?.isReplaced == true
        founding = nil
        node.entitle(at: now, wall: wall)
        return wasReplaced ? .isBack : nil
    }

    /// Why the node has no vote, for people; nil if it has one, or will in a moment.
    public func missingVote(name: (NodeID) -> String) -> String? {
        guard let founding else { return nil }
        if founding.isReplaced {
            return "its data directory has less than the node once had, and it does not hold everything yet; "
                + "if most voters have lost their data, only parley recover and restore help"
        }
        let names = founding.awaited.map(name).joined(separator: ", ")
        return names.isEmpty
            ? "the first member is about to found the cluster"
            : "a new cluster begins when all members have said that they are empty; not yet: \(names)"
                + " (down, or holding data)"
    }
}
