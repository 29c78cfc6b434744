// Decides whether a node may vote. The caller transports the peer queries and replies, and provides the disk
// to which each change is written before it takes effect.

import Consensus
public import Primitives
import Replication
public import WAL

/// Tracks whether a node may vote, from startup on.
public struct Entitlement: Sendable {
    /// A change to report to the operator.
    public enum News: Sendable, Equatable {
        /// The data directory has less data than the node once had, so the node rejoins.
        case rejoins(isOldCopy: Bool)
        /// The node has caught up and may vote again.
        case isBack
        /// The change could not be written. It is retried a second later.
        case failed(DiskError)
    }

    /// The voter state in the data directory. Nil if there is none, in which case the node may vote.
    public private(set) var standing: Standing?
    /// Exists while the node may not vote.
    public private(set) var founding: Founding?
    /// Exists while the peers are being asked whether a voter's data directory is stale.
    private var recalling: Recalling?
    /// The voter state to write next.
    private var draft: Standing?
    private var writesAt = Instant.zero
    /// The node's membership change count when the set of polled peers was last updated.
    private var followedChanges: UInt64 = 0

    private let own: NodeID
    private let newDisk: UInt64

    /// Starts from the voter state in the data directory.
    ///
    /// - Parameters:
    ///   - newDisk: the directory's new disk ID if it turns out to be an older copy; nil if there are no
    ///     peers to query.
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

    /// When ``progress(_:at:wall:directory:on:)`` is next due.
    public func deadline(of node: borrowing Node) -> Instant {
        if draft != nil { return writesAt }
        if let recalling { return recalling.deadline(hasVote: !node.replica.raft.abstains) }
        return founding?.deadline ?? .never
    }

    /// Whether no work remains.
    public var isSettled: Bool { founding == nil && recalling == nil && draft == nil }

    /// Returns the peers to query now, each with a number that must accompany its reply.
    public mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        recalling?.questions(at: now) ?? founding?.questions(at: now) ?? []
    }

    /// Returns this node's reply to a query from `peer`.
    public func testimony(of node: Node, for peer: NodeID) -> Testimony {
        let standing = standing ?? Standing(disk: 0, hasVote: true)
        // A node with entries but no vote can report neither that there is no cluster nor who bootstrapped
        // it.
        let isKnown = standing.hasVote || node.replica.raft.lastIndex == .zero
        let raft = node.replica.raft
        return Testimony(
            standing: isKnown ? .standing(standing) : .none,
            committed: LogPosition(index: raft.commit, term: raft.term(at: raft.commit) ?? .zero),
            recollection: raft.recollection(of: peer))
    }

    /// Handles a peer's reply, which is nil if the peer was unreachable or a different node responded.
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

    /// Makes any progress that has become possible. Each change is written to disk before it takes effect.
    public mutating func progress<D: Disk>(
        _ node: inout Node, at now: Instant, wall: WallTime, folder: String, on disk: D
    ) -> News? {
        // A removed node has no vote to regain.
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

    /// Explains to the operator why the node may not vote; nil if it may, or soon will.
    public func missingVote(name: (NodeID) -> String) -> String? {
        guard let founding else { return nil }
        if founding.isReplaced {
            return "its data directory has less data than the node once had, and it has not caught up "
                + "yet; if most voters have lost their data, use parley recover and restore"
        }
        let names = founding.awaited.map(name).joined(separator: ", ")
        return names.isEmpty
            ? "the first member is about to bootstrap the cluster"
            : "a new cluster starts when all members have reported that they are empty; waiting for: "
                + "\(names) (down, or holding data)"
    }
}
