// A node without threads, sockets or clocks: the replica, its messages to peers and its disk commands.
// NodeRuntime's threads drive it in production, and the simulator drives it in virtual time.
import Consensus
public import Primitives
public import Replication
import Store
import Wire

/// One node of a cluster, as a value type.
///
/// In each loop iteration (a turn) the caller steps every pending event, then calls
/// ``endTurn(at:wall:into:)`` once and performs the effects. A turn's writes share one disk write, and its
/// messages share one request per peer.
public struct Node: Sendable {
    /// The cluster that it belongs to.
    public let cluster: ClusterID
    /// This node's ID.
    public let own: NodeID
    /// Differs each time the process starts.
    public let incarnation: UInt64
    /// The replicated state.
    public internal(set) var replica: Replica
    /// The links to the peers, in ascending order of ID.
    public internal(set) var links: [PeerLink]
    /// The last ``Persist`` that is on disk.
    public private(set) var durable: UInt64 = 0

    /// The last ``Persist`` requested, and since when the node has been waiting for the disk; `never` if it
    /// is not waiting.
    private var persisting: (sequence: UInt64, since: Instant) = (0, .never)
    private var isStalled = false
    /// When a leader next checks whether its link is saturated.
    var looksAtLineAt = Instant.zero

    /// The number of times that the set of peers has or may have changed.
    public internal(set) var memberChanges: UInt64 = 0
    /// The progress of the current membership change.
    var changing = MemberChange()

    /// Whether another member has reported that this node was removed. From then on the node is inactive,
    /// even if it becomes eligible to vote.
    public internal(set) var isRemoved = false
    /// Why the node serves no clients and does not lead; nil while it is in service.
    public internal(set) var outOfService: OutOfService?
    /// The comparison of its state with the other replicas'.
    public internal(set) var consistency: ConsistencyState

    /// The peers that have another history.
    var historyGuard = HistoryGuard()

    /// Exists while the node rejoins after losing its disk.
    var rejoining: Rejoining?

    /// The last persist of this turn whose messages go to each peer, by link.
    var persistFor: [UInt64]
    var replicaEffects: [ReplicaEffect] = []
    var pending: [NodeEffect] = []
    var fetching: SnapshotFetch?
    var fetchPatience = FetchPatience()
    /// The ID of the last fetch. IDs are never reused, so that a late event is not attributed to another
    /// fetch.
    var lastFetch: UInt64 = 0

    /// Creates a node from a restored replica.
    ///
    /// - Parameters:
    ///   - peers: the other members.
    ///   - incarnation: differs each time the process starts.
    public init(cluster: ClusterID, peers: [NodeID], replica: Replica, incarnation: UInt64) {
        self.cluster = cluster
        self.incarnation = incarnation
        self.replica = replica
        self.replica.entropy = incarnation
        own = replica.raft.id
        consistency = ConsistencyState(isEnabled: replica.limits.digestInterval != nil)
        links = peers.sorted().map { PeerLink($0) }
        persistFor = [UInt64](repeating: 0, count: peers.count)
    }

    /// When ``NodeEvent/timeout`` is due.
    public var deadline: Instant {
        guard pending.isEmpty && replicaEffects.isEmpty else { return .zero }
        var deadline = min(replica.deadline, fetching?.deadline ?? .never, consistency.deadline)
        if let rejoining, rejoining.proof == nil { deadline = min(deadline, rejoining.askAt) }
        if replica.raft.role == .leader { deadline = min(deadline, changing.looksAt) }
        // Use indexes, because iterating would copy each link.
        for place in links.indices { deadline = min(deadline, links[place].deadline) }
        return deadline
    }

    /// Handles one event. Its effects are emitted at the end of the turn.
    public mutating func step(_ event: NodeEvent, at now: Instant, wall: WallTime) {
        switch event {
        case .timeout:
            giveUpLateFetch(now, wall)
            if replica.deadline <= now { step(.timeout, now, wall) }
        case .write(let write): step(.write(write), now, wall)
        case .read(let token, let deadline): step(.read(token: token, deadline: deadline), now, wall)
        case .transferLeadership(let target): step(.transferLeadership(to: target), now, wall)
        case .peerRequest(let id, let envelope, let wantsJSON):
            take(request: id, envelope, wantsJSON: wantsJSON, now, wall)
        case .peerRequestGone(let id):
            for place in links.indices { links[place].forget(id) }
        case .peerAnswered(let peer, let batch, let envelope):
            guard let place = linkPlace(peer) else { return }
            links[place].answered(batch, at: now)
            clearForeignHistory(of: peer)
            if let envelope { take(envelope, link: place, now, wall) }
        case .peerFailed(let peer, let batch, let reached):
            guard let place = linkPlace(peer) else { return }
            let undelivered = links[place].failed(batch, reached: reached)
            if !undelivered.isEmpty { step(.undelivered(undelivered), now, wall) }
            step(.peerUnreachable(peer), now, wall)
        case .peerDisconnected(let peer): step(.peerDisconnected(peer), now, wall)
        case .log(let report): take(report, now, wall)
        case .checkpoint(let report): take(report, now, wall)
        case .fetched(let id, let offset, let bytes, let isLast):
            takePart(id, offset: offset, bytes, isLast: isLast, now)
        case .hashed(let round, let digest): hashed(round, digest, now, wall)
        case .fetchFailed(let id):
            guard let fetching, fetching.id == id else { return }
            self.fetching = nil
            step(.snapshotFailed(fetching.reference), now, wall)
        }
    }

    /// Ends a turn: flushes the replica, then builds the batches for the peers.
    public mutating func endTurn(at now: Instant, wall: WallTime, into effects: inout [NodeEffect]) {
        if rejoining != nil { askForProof(now, wall) }
        if !historyGuard.isEmpty || outOfService != nil { checkHistory(at: now, wall: wall) }
        noteStall(now, wall)
        if replica.raft.role == .leader, now >= looksAtLineAt { lookAtLine(now, wall) }
        if replica.keyspace.memberList.version > 0 { changeMembers(now, wall) }
        if consistency.deadline <= now { advanceConsistency(now, wall) }
        replica.endTurn(at: now, wall: wall, into: &replicaEffects)
        if replica.keyspace.memberList.version > 0 { followMembers() }
        var place = 0
        // Performing an effect may append more.
        while place < replicaEffects.count {
            carryOut(replicaEffects[place], now, wall)
            place += 1
        }
        replicaEffects.removeAll(keepingCapacity: true)
        // The responses to this turn's peer requests wait for this turn's disk write.
        for place in links.indices {
            links[place].scheduleHeld(after: persistFor[place])
            persistFor[place] = 0
        }
        exchange(at: now)
        if effects.isEmpty {
            swap(&effects, &pending)
        } else {
            effects += pending
        }
        pending.removeAll(keepingCapacity: true)
    }

    /// Queues a message for a peer, to be sent at the end of the turn. Does nothing for an unknown peer.
    public mutating func send(_ message: PeerMessage, to peer: NodeID, at now: Instant, wall: WallTime) {
        guard let place = linkPlace(peer) else { return }
        let givenUp = links[place].enqueue(message, at: now)
        if !givenUp.isEmpty { step(.undelivered(givenUp), now, wall) }
    }

    /// Returns the index of a peer's link in ``links``, or nil.
    public func linkPlace(_ peer: NodeID) -> Int? { links.firstIndex { $0.id == peer } }

    /// Steps the replica. Its effects are performed at the end of the turn.
    mutating func step(_ event: ReplicaEvent, _ now: Instant, _ wall: WallTime) {
        replica.step(event, at: now, wall: wall, into: &replicaEffects)
    }

    private mutating func carryOut(_ effect: ReplicaEffect, _ now: Instant, _ wall: WallTime) {
        if rejoining != nil, takesProof(effect, at: now) { return }
        switch effect {
        case .persist(let persist):
            for message in persist.thenSend {
                if let place = linkPlace(message.to) { persistFor[place] = persist.sequence }
            }
            persisting = (persist.sequence, min(persisting.since, now))
            pending.append(.log(.persist(persist)))
        case .send(let message, let peer): send(message, to: peer, at: now, wall: wall)
        case .readLog(let replicate): pending.append(.log(.read(replicate)))
        case .checkpoint(let keyspace, let reference):
            pending.append(.checkpoint(.write(keyspace, reference)))
            if isPlanted(.cutsBeforeCheckpoint) {
                pending.append(.log(.cut(below: reference.position.index.next, reference)))
            }
        case .fetchSnapshot(let reference, let source):
            abortHashing()
            fetch(reference, from: source, now, wall)
        case .frozen(let keyspace): hash(keyspace)
        case .readable(MemberChange.token), .readRefused(MemberChange.token, _): break
        case .replaced, .transition:
            followConsistency(after: effect)
            pending.append(.client(effect))
        case .answered, .refused, .settled, .changed, .stepped, .readable, .readRefused,
            .announced, .messageEnded,
            .deliver, .traced, .transferEnded:
            pending.append(.client(effect))
        }
    }

    /// The time without a completed write after which the disk counts as stalled.
    static var diskPatience: Instant.Span { .seconds(2) }

    /// Notifies the replica when the disk stalls and when it recovers.
    private mutating func noteStall(_ now: Instant, _ wall: WallTime) {
        let isLate = persisting.since < now && now - persisting.since > Self.diskPatience
        guard isLate != isStalled else { return }
        isStalled = isLate
        step(.stalled(isLate), now, wall)
    }

    private mutating func take(_ report: LogReport, _ now: Instant, _ wall: WallTime) {
        switch report {
        case .persisted(let sequence, let messages):
            durable = max(durable, sequence)
            persisting.since = durable == persisting.sequence ? .never : now
            for message in messages { send(.consensus(message), to: message.to, at: now, wall: wall) }
            step(.persisted(sequence: sequence), now, wall)
        case .read(let replicate, let entries):
            guard !entries.isEmpty else { return step(.peerUnreachable(replicate.to), now, wall) }
            let message = replicate.message(from: own, carrying: entries)
            send(.consensus(message), to: replicate.to, at: now, wall: wall)
        case .cut(let reference, let firstIndex):
            step(.checkpointWritten(reference, firstIndex: firstIndex), now, wall)
        case .storage(let isShort): step(.storage(isShortOfSpace: isShort), now, wall)
        case .shown, .size: break  // The caller reports these to clients and operators.
        }
    }
}
