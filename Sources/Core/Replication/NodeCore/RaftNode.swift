// A node without threads, sockets or clocks: the replica, its messages to peers and its disk commands.
// NodeRuntime's threads drive it in production, and the simulator drives it in virtual time.
import Consensus
public import Primitives
package import Store

/// One member of one Raft group, with its log and its links to the others, as a value type.
///
/// In each loop iteration (a turn) the caller steps every pending event, then calls
/// ``endTurn(at:wall:into:)`` once and performs the effects. A turn's writes share one disk write, and its
/// messages share one request per peer.
public struct RaftNode: Sendable {
    /// The cluster that this node belongs to.
    public let cluster: ClusterID
    /// This node's ID.
    public let localID: NodeID
    /// A number that identifies this run of the process. It differs after every restart.
    public let incarnation: UInt64
    /// The replicated state.
    public internal(set) var replica: Replica
    /// The links to the peers, in ascending order of ID.
    public internal(set) var links: [PeerLink]
    /// The sequence number of the last disk write (``Persist``) that is durable.
    public private(set) var durable: UInt64 = 0

    /// The sequence number of the last requested disk write, and when the node began waiting for the disk
    /// (`never` if it is not waiting).
    private var persisting: (sequence: UInt64, since: Instant) = (0, .never)
    private var isStalled = false
    private var appends: AppendSequencer = AppendSequencer()
    /// When a leader next checks whether its link is saturated.
    var nextLinkCheck = Instant.zero
    var leaderCheck: LeaderCheck = LeaderCheck()
    var linkTests: LinkTests = LinkTests()

    /// A counter that is incremented whenever the set of peers may have changed.
    public internal(set) var memberChanges: UInt64 = 0
    /// The progress of the current membership change.
    var membershipChange = MembershipChange()

    /// Whether another member has reported that this node was removed from the cluster. If so, the node stays
    /// inactive and never regains its vote.
    public internal(set) var isRemoved = false
    /// Why the node serves no clients and does not lead; nil while it is in service.
    public internal(set) var outOfService: OutOfService?
    /// The state of the consistency check, which compares this node's state with the other replicas'.
    public internal(set) var consistency: ConsistencyState

    var activity = Activity()
    /// The versions of the TTL checks whose heartbeats this leader has received but not handled.
    var checkHeartbeats: [UInt64] = []
    /// The reports on checks that have not been taken yet.
    var checkReports: [CheckReport] = []
    /// The requests for probes, and the results, that this node has received but not handled.
    var probeMessages: [(message: ProbeMessage, sender: NodeID)] = []

    /// Tracks the peers whose data comes from a different bootstrap or restore.
    var historyGuard = HistoryGuard()

    /// The progress of rejoining after a lost disk; nil at other times.
    var rejoining: Rejoining?

    /// For each peer link, the sequence number of this loop iteration's last disk write that has messages for
    /// that peer.
    var persistFor: [UInt64]
    var replicaEffects: [ReplicaEffect] = []
    var pending: [NodeEffect] = []
    var fetching: SnapshotFetch?
    var fetchTimeout = FetchTimeout()
    /// The ID of the last snapshot fetch. IDs are never reused, so that a late event is not attributed to
    /// another fetch.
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
        localID = replica.raft.id
        consistency = ConsistencyState(isEnabled: replica.limits.digestInterval != nil)
        links = peers.sorted().map { PeerLink($0) }
        persistFor = [UInt64](repeating: 0, count: peers.count)
    }

    /// Sets the time from which revisions and fencing tokens continue after a restore.
    package mutating func setRestoreClock(_ time: WallTime) { replica.restoreClock = time }

    /// When ``NodeEvent/timeout`` is due.
    public var deadline: Instant {
        guard pending.isEmpty && replicaEffects.isEmpty else { return .zero }
        var deadline = min(replica.deadline, fetching?.deadline ?? .never, leaderCheck.deadline)
        if !replica.raft.isQuiescent { deadline = min(deadline, consistency.deadline) }
        if let rejoining, rejoining.proof == nil { deadline = min(deadline, rejoining.nextRequest) }
        if replica.raft.role == .leader { deadline = min(deadline, membershipChange.nextCheck) }
        // Iterating, or calling a getter, would copy each link.
        for index in links.indices where !links[index].held.isEmpty {
            deadline = min(deadline, links[index].deadline)
        }
        return deadline
    }

    /// Handles one event. Its effects are emitted at the end of the loop iteration.
    public mutating func step(_ event: NodeEvent, at now: Instant, wall: WallTime) {
        if replica.limits.quiescenceDelay != nil, isActivity(event) { wake(at: now, wall: wall) }
        switch event {
        case .timeout:
            expireFetch(now, wall)
            if replica.deadline <= now { step(.timeout, now, wall) }
        case .write(let write): step(.write(write), now, wall)
        case .read(let token, let deadline): step(.read(token: token, deadline: deadline), now, wall)
        case .transferLeadership(let target): step(.transferLeadership(to: target), now, wall)
        case .peerRequest(let id, let envelope):
            handle(request: id, envelope, now, wall)
        case .peerRequestClosed(let id):
            for index in links.indices { links[index].forget(id) }
        case .peerResponded(let peer, let batch, let envelope):
            guard let index = linkIndex(peer) else { return }
            links[index].responded(batch, at: now)
            clearForeignHistory(of: peer)
            if leaderCheck.request != nil { recordCheckResponse(from: peer, to: batch, now, wall) }
            if !linkTests.byPeer.isEmpty { _ = finishLinkTest(of: peer, batch, hasPassed: true, now) }
            if let envelope { handle(envelope, link: index, now, wall) }
        case .peerFailed(let peer, let batch, let reached):
            guard let index = linkIndex(peer), !finishLinkTest(of: peer, batch, hasPassed: false, now) else {
                return
            }
            let undelivered = links[index].failed(batch, reached: reached)
            if !undelivered.isEmpty { step(.undelivered(undelivered), now, wall) }
            step(.peerUnreachable(peer), now, wall)
            doubtLink(to: peer)
            recordCheckFailure(of: peer, batch, reached: reached, now, wall)
        case .peerDisconnected(let peer): handleDisconnection(of: peer, now, wall)
        case .log(let report): handle(report, now, wall)
        case .checkpoint(let report): handle(report, now, wall)
        case .fetched(let id, let offset, let bytes, let isLast):
            handlePart(id, offset: offset, bytes, isLast: isLast, now)
        case .hashed(let round, let digest): hashed(round, digest, now, wall)
        case .fetchFailed(let id):
            guard let fetching, fetching.id == id else { return }
            self.fetching = nil
            step(.snapshotFailed(fetching.reference), now, wall)
        }
    }

    /// Ends a loop iteration: flushes the replica, then builds the message batches for the peers.
    public mutating func endTurn(at now: Instant, wall: WallTime, into effects: inout [NodeEffect]) {
        if rejoining != nil { requestProof(now, wall) }
        if !historyGuard.isEmpty || outOfService != nil { checkHistory(at: now, wall: wall) }
        if let index = replica.raft.contradictedAt {
            takeOutOfService(.diverged(at: index), at: now, wall: wall)
        }
        checkDiskStall(now, wall)
        if leaderCheck.deadline <= now { expireLeaderCheck(now, wall) }
        if !linkTests.byPeer.isEmpty { reviewLinkTests(now) }
        if replica.raft.role == .leader, now >= nextLinkCheck { checkLinkSaturation(now, wall) }
        if replica.keyspace.memberList.version > 0 { changeMembers(now, wall) }
        if consistency.deadline <= now, !replica.raft.isQuiescent { advanceConsistency(now, wall) }
        replica.endTurn(at: now, wall: wall, into: &replicaEffects)
        if let delay = replica.limits.quiescenceDelay { updateQuiescence(after: delay, now, wall) }
        if replica.keyspace.memberList.version > 0 { updateLinks() }
        var index = 0
        // Loop by index, because performing an effect may append more effects.
        while index < replicaEffects.count {
            perform(replicaEffects[index], now, wall)
            index += 1
        }
        if index > 0 { replicaEffects.removeAll(keepingCapacity: true) }
        // Delay the responses to the peer requests of this event loop iteration until the iteration's disk
        // write is durable, so that they can carry the acknowledgements.
        for index in links.indices {
            if !links[index].held.isEmpty { links[index].scheduleHeld(after: persistFor[index]) }
            persistFor[index] = 0
        }
        exchange(at: now)
        if effects.isEmpty {
            swap(&effects, &pending)
        } else {
            effects += pending
            pending.removeAll(keepingCapacity: true)
        }
    }

    /// Queues a message for a peer, to be sent at the end of the loop iteration. Does nothing for an unknown
    /// peer.
    public mutating func send(_ message: PeerMessage, to peer: NodeID, at now: Instant, wall: WallTime) {
        guard let index = linkIndex(peer) else { return }
        // Large requests can block an impaired link, so a transfer goes both alone and with the heartbeats.
        let isSentAhead: Bool = message.isLeadershipTransfer && isImpaired(peer)
        if isSentAhead { _ = postAhead([message], link: index) }
        let dropped = links[index].enqueue(message, at: now, isCopy: isSentAhead)
        if !dropped.isEmpty { step(.undelivered(dropped), now, wall) }
    }

    /// Whether the group makes progress without this replica.
    package mutating func isLeftBehind(at now: Instant) -> Bool { replica.isLeftBehind(at: now) }

    /// Returns the outcome of a relayed write's first copy, if it may be reported again.
    package mutating func firstOutcome(of id: RequestID, in shard: ShardID? = nil) -> Outcome? {
        replica.firstOutcome(of: id, in: shard)
    }

    /// Whether a leader transfer to this peer would probably succeed now.
    package func isSuccessor(_ id: NodeID) -> Bool {
        guard replica.raft.transferTarget == nil, let link = linkIndex(id), !links[link].isFailing,
            !isImpaired(id), let peer = replica.raft.peers.first(where: { $0.id == id }), !peer.isLearner
        else { return false }
        return peer.match + (peer.state == .replicate ? replica.limits.joiningLag : 0) >= replica.raft.commit
    }

    /// Writes the commit index to disk at the end of this turn.
    package mutating func persistCommit() { replica.persistCommit() }

    /// Returns the index of a peer's link in ``links``, or nil.
    public func linkIndex(_ peer: NodeID) -> Int? { links.firstIndex { $0.id == peer } }

    /// Passes an event to the replica. Its effects are performed at the end of the loop iteration.
    mutating func step(_ event: ReplicaEvent, _ now: Instant, _ wall: WallTime) {
        replica.step(event, at: now, wall: wall, into: &replicaEffects)
    }

    private mutating func perform(_ effect: ReplicaEffect, _ now: Instant, _ wall: WallTime) {
        if rejoining != nil, handleProof(effect, at: now) { return }
        switch effect {
        case .persist(let persist):
            for message in persist.thenSend {
                if let index = linkIndex(message.to) { persistFor[index] = persist.sequence }
            }
            persisting = (persist.sequence, min(persisting.since, now))
            pending.append(.log(.persist(persist)))
        case .send(let message, let peer):
            if !appends.isIdle, case .consensus(let append) = message, appends.hold(append) { return }
            send(message, to: peer, at: now, wall: wall)
            if replica.raft.isQuiescent { markHeartbeat(message, to: peer, now, wall) }
        case .readLog(let replicate):
            appends.beginRead(for: replicate.to)
            pending.append(.log(.read(replicate)))
        case .checkpoint(let keyspace, let reference):
            pending.append(.checkpoint(.write(keyspace, reference)))
            if isPlanted(.cutsBeforeCheckpoint) {
                pending.append(.log(.compact(below: reference.position.index.next, reference)))
            }
        case .fetchSnapshot(let reference, let source):
            abortHashing()
            fetch(reference, from: source, now, wall)
        case .frozen(let keyspace): hash(keyspace)
        case .readable(MembershipChange.token), .readRejected(MembershipChange.token, _): break
        case .replaced, .transition:
            followConsistency(after: effect)
            pending.append(.client(effect))
        case .applied, .rejected, .settled, .changed, .stepped, .readable, .readRejected,
            .announced, .messageEnded, .inShard,
            .deliver, .traced, .transferEnded:
            pending.append(.client(effect))
        }
    }

    /// The time without a completed write after which the disk counts as stalled.
    static var diskStallThreshold: Instant.TimeAmount { .seconds(2) }

    /// Notifies the replica when the disk stalls and when it recovers.
    private mutating func checkDiskStall(_ now: Instant, _ wall: WallTime) {
        let isLate = persisting.since < now && now - persisting.since > Self.diskStallThreshold
        guard isLate != isStalled else { return }
        isStalled = isLate
        step(.stalled(isLate), now, wall)
    }

    private mutating func handle(_ report: LogReport, _ now: Instant, _ wall: WallTime) {
        switch report {
        case .persisted(let sequence, let messages):
            durable = max(durable, sequence)
            if persisting.since < now { replica.recordSync(taking: now - persisting.since) }
            persisting.since = durable == persisting.sequence ? .never : now
            for message in messages { send(.consensus(message), to: message.to, at: now, wall: wall) }
            step(.persisted(sequence: sequence), now, wall)
        case .read(let replicate, let entries):
            let held: [Message] = appends.endRead(for: replicate.to)
            guard !entries.isEmpty else { return step(.peerUnreachable(replicate.to), now, wall) }
            for message in [replicate.message(from: localID, carrying: entries)] + held {
                send(.consensus(message), to: replicate.to, at: now, wall: wall)
            }
        case .compact(let reference, let firstIndex):
            step(.checkpointWritten(reference, firstIndex: firstIndex), now, wall)
        case .storage(let isShort): step(.storage(isShortOfSpace: isShort), now, wall)
        // The code that drives this node reports these results to clients and operators.
        case .inspected, .size: break
        }
    }
}
