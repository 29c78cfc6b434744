// Failure detection with SWIM (Das, Gupta and Motivala 2002) and the Lifeguard extensions (Dadgar et al.
// 2018), as a state machine without I/O. Its inputs are datagrams and the time; its outputs are datagrams and
// state transitions.

public import Primitives

/// One node's view of which members are alive. It is informational, and never used to decide a quorum.
///
/// The caller sends the emitted datagrams, which may be lost, and calls ``wake(at:into:)`` at ``deadline``.
public struct Membership: Sendable {
    /// An action for the caller of the state machine to perform.
    public enum Effect: Equatable, Sendable {
        /// Send a datagram of at most ``MembershipOptions/maxPayloadBytes`` bytes.
        case send(to: NodeID, payload: [UInt8])
        /// A member's state changed. Reported for logs, metrics and streams; no action is required.
        case transition(MemberTransition)
    }

    /// The local state kept for a member.
    struct Member: Sendable {
        var id: NodeID
        var state = MemberState.alive
        var incarnation = Incarnation(process: 0)
        var since: Instant
        /// The nodes that found the member unreachable. The list is kept after the member is declared dead.
        var confirmers: [NodeID] = []
        var lastHeard: Instant?
        var lastIndirectAck: Instant?
        var roundTrip: Instant.TimeAmount?
        var smoothed: Instant.TimeAmount?
        /// The number of consecutive probes without a direct ack, or nil if the member was never probed.
        var missed: Int?
        /// When the first of the consecutive unacknowledged probes was sent.
        var missedSince: Instant?
        /// Whether the last probe got an indirect ack.
        var reachedIndirectly = false
        var paused: (milliseconds: UInt64, told: Instant)?
        var health: UInt8 = 0
        var phi = PhiDetector()
    }

    /// A probe in flight.
    struct Probe: Sendable {
        var target: NodeID
        var sequence: UInt32
        var sent: Instant
        var timeout, end: Instant
        var helpers: [NodeID] = []
        var nacks: Set<NodeID> = []
        var hasSentPingRequests = false
        var isAcked = false
        var isAckedIndirectly = false
        /// Whether the target may not have been running yet when the probe was sent.
        var precedesFirstContact: Bool = false
    }

    /// A probe sent on behalf of another node.
    struct IndirectProbe: Sendable {
        var sequence: UInt32
        var target, requester: NodeID
        var requesterSequence: UInt32
        var nackAt: Instant
        var end: Instant
        var hasNacked = false
    }

    /// This node's ID.
    public let localID: NodeID
    /// The incarnation that this node advertises.
    public internal(set) var incarnation: Incarnation
    /// The settings.
    public let options: MembershipOptions
    /// The counters since startup.
    public internal(set) var counters = MembershipCounters()
    /// When ``wake(at:into:)`` must be called.
    public private(set) var deadline: Instant
    /// Whether a probe is unacknowledged, so that ``deadline`` may be a timeout that must be met precisely.
    public var awaitsAcknowledgement: Bool { probe?.isAcked == false || !indirectProbes.isEmpty }

    var members: [Member]
    private let addressOnly = AddressOnlyMarker()
    var updates = GossipQueue()
    var suspicions: [Suspicion] = []
    var health: LocalHealth
    var isLeaving = false
    var random: SeededRandom
    var round: [NodeID] = []
    /// The member to probe again in the next period.
    var retryTarget: NodeID?
    var probe: Probe?
    var deadProbe: (sequence: UInt32, target: NodeID)?
    var indirectProbes: [IndirectProbe] = []
    var sequence: UInt32
    var periods: UInt64 = 0
    var nextPeriod: Instant
    var lastPause: (length: Instant.TimeAmount, ended: Instant)?

    /// Creates a view in which all peers are alive. The first probe starts at a random time within one
    /// period.
    ///
    /// - Parameters:
    ///   - process: Must increase with every restart of this node, e.g. the wall-clock time at startup.
    ///   - peers: The cluster's other nodes. Any beyond ``MembershipOptions/maxMembers`` are ignored.
    ///   - options: The period and probe timeout must be positive.
    public init(
        localID: NodeID, process: UInt64, peers: [NodeID], options: MembershipOptions = MembershipOptions(),
        seed: UInt64, at now: Instant
    ) {
        precondition(options.period > .zero && options.probeTimeout > .zero)
        self.localID = localID
        self.options = options
        incarnation = Incarnation(process: process)
        members = Set(peers).subtracting([localID]).sorted().prefix(MembershipOptions.maxMembers).map {
            Member(id: $0, since: now)
        }
        health = LocalHealth(maxScore: options.maxHealthScore)
        random = SeededRandom(seed: seed)
        sequence = UInt32(truncatingIfNeeded: random.next())
        nextPeriod = now + random.next(in: .zero..<options.period)
        deadline = nextPeriod
        updates.add(localUpdate)
    }

    /// Handles a datagram from `peer`. Malformed datagrams and those from non-members are counted and
    /// ignored.
    public mutating func receive(
        _ payload: ArraySlice<UInt8>, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        detectPause(now)
        counters.bytesReceived += UInt64(payload.count)
        guard let index = index(of: peer) else {
            counters.unknownSenders += 1
            return
        }
        var reader = ByteReader(payload)
        var updates: [GossipUpdate] = []
        let message: MembershipMessage
        do throws(ByteReaderError) {
            guard payload.count <= MembershipOptions.maxPayloadBytes else { throw .malformed }
            message = try MembershipMessage(from: &reader)
            while !reader.isAtEnd { updates.append(try GossipUpdate(from: &reader)) }
        } catch {
            counters.malformed += 1
            return
        }
        recordArrival(message, from: index, at: now)
        let senderUpdate = GossipUpdate(
            member: peer, state: message.isLeaving ? .left : .alive, incarnation: message.incarnation,
            source: peer)
        handle(senderUpdate, from: peer, at: now, into: &effects)
        let previousIncarnation = incarnation
        for update in updates { handle(update, from: peer, at: now, into: &effects) }
        act(on: message, from: peer, at: now, into: &effects)
        // A changed incarnation means that this node has just refuted a suspicion. Send the refutation now,
        // unless the message was a ping, whose ack already carries it.
        if incarnation != previousIncarnation, !message.body.isPing {
            send(.gossip, to: peer, at: now, into: &effects)
        }
        updateDeadline()
    }

    /// Runs the timers that are due. An early call does nothing. A late call means that this node was paused
    /// or overloaded, so no peer is suspected for the missed time.
    public mutating func wake(at now: Instant, into effects: inout [Effect]) {
        detectPause(now)
        expireSuspicions(at: now, into: &effects)
        pingSuspects(at: now, into: &effects)
        advanceIndirectProbes(at: now, into: &effects)
        advanceProbe(at: now, into: &effects)
        updateDeadline()
    }

    /// Announces to a few members that this node is leaving, and they gossip it further. The node still
    /// answers probes, and should keep running for a few periods so that the update spreads.
    public mutating func leave(at now: Instant, into effects: inout [Effect]) {
        guard !isLeaving else { return }
        isLeaving = true
        updates.add(localUpdate)
        effects.append(
            .transition(
                MemberTransition(
                    member: localID, from: .alive, to: .left, incarnation: incarnation,
                    cause: .leaveRequested, at: now)))
        for peer in choose(max(options.helpers, scaled(1)), except: localID) {
            send(.gossip, to: peer, at: now, into: &effects)
        }
    }

    /// Adds a member. Returns false if it is already a member or there are too many.
    public mutating func add(_ peer: NodeID, at now: Instant) -> Bool {
        guard peer != localID, index(of: peer) == nil, members.count < MembershipOptions.maxMembers else {
            return false
        }
        let index = members.firstIndex { $0.id > peer } ?? members.count
        members.insert(Member(id: peer, since: now), at: index)
        round.insert(peer, at: Int(random.next(below: UInt64(round.count + 1))))
        return true
    }

    /// Removes a member. Returns false if it is not a member.
    public mutating func remove(_ peer: NodeID) -> Bool {
        guard let index = index(of: peer) else { return false }
        members.remove(at: index)
        round.removeAll { $0 == peer }
        suspicions.removeAll { $0.member == peer }
        indirectProbes.removeAll { $0.target == peer || $0.requester == peer }
        updates.remove(about: peer)
        if probe?.target == peer { probe = nil }
        updateDeadline()
        return true
    }

    /// The members that are alive or suspect.
    public var liveMembers: [NodeID] { members.filter { $0.state <= .suspect }.map(\.id) }
    /// The members that are suspect, dead or have left.
    package var doubtedMembers: Set<NodeID> { Set(members.lazy.filter { $0.state != .alive }.map(\.id)) }
    /// The members of which no process is known yet.
    package var unseenMembers: Set<NodeID> {
        Set(members.lazy.filter { $0.incarnation.process == 0 }.map(\.id))
    }

    // MARK: Helpers

    /// The update that describes this node's own state.
    var localUpdate: GossipUpdate {
        GossipUpdate(
            member: localID, state: isLeaving ? .left : .alive, incarnation: incarnation, source: localID)
    }

    /// Finds a member's index by binary search.
    func index(of id: NodeID) -> Int? {
        var (low, high) = (0, members.count)
        while low < high {
            let middle = (low + high) / 2
            if members[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low < members.count && members[low].id == id ? low : nil
    }

    /// Returns `factor` times log2 of the cluster size, and at least `factor`.
    func scaled(_ factor: Int) -> Int {
        let scale = binaryLogarithm(Double(max(2, members.count + 1)))
        return max(factor, Int((Double(factor) * scale).rounded(.up)))
    }

    /// Detects that this node was paused and restarts its timers, so that no peer is suspected for messages
    /// that this node could not receive.
    private mutating func detectPause(_ now: Instant) {
        let late = now - deadline
        guard deadline < now, late > options.pauseThreshold else { return }
        counters.pauses += 1
        lastPause = (late, now)
        health.adjust(1)
        for index in suspicions.indices { suspicions[index].postpone(by: late) }
        probe = nil
        indirectProbes.removeAll()
        nextPeriod = now + random.next(in: .zero..<options.probeTimeout)
        updateDeadline()
    }

    private mutating func updateDeadline() {
        var earliest = nextPeriod
        if let probe, !probe.hasSentPingRequests, !probe.isAcked { earliest = min(earliest, probe.timeout) }
        for suspicion in suspicions { earliest = min(earliest, suspicion.deadline, suspicion.nextPing) }
        for indirectProbe in indirectProbes {
            earliest = min(earliest, indirectProbe.hasNacked ? indirectProbe.end : indirectProbe.nackAt)
        }
        deadline = earliest
    }

    /// Records the arrival of a message, and the sender's health data from its header.
    private mutating func recordArrival(_ message: MembershipMessage, from index: Int, at now: Instant) {
        members[index].lastHeard = now
        members[index].health = message.health
        members[index].paused = message.paused > 0 ? (message.paused, now) : nil
        members[index].phi.recordArrival(at: now)
    }

    /// Sends a message with as many piggybacked updates as fit. If the recipient is not considered alive, the
    /// update that says so goes first, so that the recipient can refute it (Lifeguard's buddy system).
    mutating func send(
        _ body: MembershipMessage.Body, to peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        var paused: UInt64 = 0
        if let lastPause, now - lastPause.ended < options.pauseReportDuration {
            paused = UInt64(clamping: lastPause.length.milliseconds)
        }
        let message = MembershipMessage(
            body: body, incarnation: incarnation, isLeaving: isLeaving, health: UInt8(health.score),
            paused: paused)
        var writer = ByteWriter(capacity: 64)
        message.encode(into: &writer)
        var urgent: GossipUpdate?
        if let index = index(of: peer), members[index].state != .alive {
            urgent = GossipUpdate(
                member: peer, state: members[index].state, incarnation: members[index].incarnation,
                source: members[index].confirmers.first ?? localID)
        }
        let capacity = MembershipOptions.maxPayloadBytes - writer.count
        updates.encode(
            into: &writer, capacity: capacity, limit: scaled(options.retransmitMultiplier), urgent: urgent)
        counters.sent += 1
        counters.bytesSent += UInt64(writer.count)
        effects.append(.send(to: peer, payload: writer.take()))
    }

    /// Returns up to `count` random members that are alive or suspect.
    mutating func choose(_ count: Int, except excluded: NodeID) -> [NodeID] {
        var candidates = liveMembers.filter { $0 != excluded }
        var chosen: [NodeID] = []
        while chosen.count < count, !candidates.isEmpty {
            let index = Int(random.next(below: UInt64(candidates.count)))
            candidates.swapAt(index, candidates.count - 1)
            chosen.append(candidates.removeLast())
        }
        return chosen
    }
}
