// UDP traffic between nodes: gossip membership, clock probes, point-to-point messages and events. Raft uses
// HTTP requests instead and never depends on datagrams.
package import Clocks
package import Messaging
package import NodeSettings
package import Platform
package import Primitives

/// The node's UDP socket and the protocols that use it.
///
/// Only the node loop uses it. It is a class because storing its many fields inline would make the loop take
/// minutes to compile.
package final class DatagramTransport {
    struct Counters: Sendable {
        /// The number of datagrams that the kernel accepted, and the number not sent because the kernel
        /// rejected them or the receiver's address or key is unknown.
        var sent: UInt64 = 0, unsent: UInt64 = 0
        /// Datagrams that were accepted.
        var received: UInt64 = 0
        /// Datagrams that were dropped, by reason.
        var rejected: [DatagramRejection: UInt64] = [:]
    }

    /// An encoded datagram that is queued for a peer.
    private struct Outgoing {
        var peer: NodeID
        var bytes: [UInt8]
    }

    /// The maximum number of datagrams read per event loop iteration. The rest wait in the kernel, so that
    /// other work is not starved.
    private static let maxPerTurn = 256

    /// The gossip view of which nodes are alive.
    package private(set) var membership: Membership
    /// The estimates of the peers' clock offsets.
    package private(set) var probes: ClockProbes
    /// Point-to-point messaging with retransmission.
    package let links: LinkLayer
    /// Events gossiped to all nodes.
    package let events: EventLayer
    /// When each peer that joined after this node started was added.
    package private(set) var addedAt: [NodeID: Instant] = [:]
    private(set) var counters = Counters()
    /// Changes of ``membership`` that have not been reported yet.
    package private(set) var transitions: [MemberTransition] = []

    private let socket: UDPSocket
    private var seal: DatagramCodec
    private var cipher: DatagramCipher
    /// The encryption policy. No datagram is sent or accepted until the node loop has set the policy.
    private var policy = DatagramPolicy(encrypts: true, acceptsPlaintext: false)
    private var hasNoPeers: Bool
    private var addresses: [NodeID: SocketAddress] = [:]
    private var buffer = [UInt8](repeating: 0, count: DatagramCodec.maxDatagramBytes + 1)
    private var effects: [Membership.Effect] = []
    private var outgoing: [Outgoing] = []
    private var delayed = DelayQueue<Outgoing>()

    /// `process` identifies this run of the node, and increases with each restart.
    init(
        socket: consuming UDPSocket, seal: DatagramCodec, memberList: MemberList, process: UInt64,
        at now: Instant
    ) {
        let (localID, peers) = (memberList.localID, memberList.peers.map(\.id))
        self.socket = socket
        self.seal = seal
        cipher = DatagramCipher(cluster: memberList.cluster.rawValue, localID: localID)
        hasNoPeers = peers.isEmpty
        membership = Membership(
            localID: localID, process: process, peers: peers, seed: Entropy.seed(), at: now)
        links = LinkLayer(localID: localID, peers: peers, process: process, at: now)
        events = EventLayer(
            localID: localID, peers: peers, process: process, at: now, nameOf: memberList.name(of:))
        probes = ClockProbes(peers: peers, seed: Entropy.seed(), at: now)
    }

    /// When ``wake(at:)`` must be called next.
    package var deadline: Instant {
        // A single node has no peers to probe, but its events must still expire.
        hasNoPeers
            ? (events.events.isEmpty ? .never : events.deadline)
            : min(
                membership.deadline, probes.deadline, links.deadline, events.deadline, delayed.deadline)
    }

    /// The latest time at which the event loop must wake for ``wake(at:)``.
    ///
    /// Waking is most of an idle node's CPU time. The slack lets periodic timers drift until they coincide
    /// with a Raft heartbeat, which wakes all nodes anyway.
    package var latestDeadline: Instant {
        // `inout`, because calling the getter would copy the members.
        func isProbing(_ membership: inout Membership) -> Bool { membership.awaitsAcknowledgement }
        guard !hasNoPeers, !isProbing(&membership) else { return deadline }
        // Clock probes and idle gossip rounds can wait for the next heartbeat. Failure detection can't.
        let periodic = min(
            membership.deadline + .milliseconds(25),
            min(probes.deadline, events.deadline) + .milliseconds(110))
        return min(
            periodic, links.deadline, delayed.deadline, events.events.isEmpty ? .never : events.deadline)
    }

    /// Updates the set of peers.
    package func updatePeers(_ memberList: MemberList, at now: Instant) {
        let peers = memberList.peers.map(\.id)
        for peer in seal.known where !peers.contains(peer) {
            _ = membership.remove(peer)
            (addresses[peer], addedAt[peer]) = (nil, nil)
            cipher.forget(peer)
        }
        for peer in peers where membership.add(peer, at: now) { addedAt[peer] = now }
        seal.known = Set(peers)
        hasNoPeers = peers.isEmpty
        probes.setPeers(peers, at: now)
        links.updatePeers(peers, at: now)
        events.updatePeers(peers, nameOf: memberList.name(of:))
    }

    /// Sets the keys and the encryption policy.
    package func setPolicy(_ policy: DatagramPolicy) {
        self.policy = policy
        cipher.keys = policy.keys
        cipher.followsPeers = policy.isMigrating
    }

    /// Sets the address at which a peer receives datagrams.
    package func setAddress(_ address: SocketAddress, of peer: NodeID) { addresses[peer] = address }

    /// Handles the received datagrams, except those that an injected partition drops.
    package func receive(at now: Instant, _ faults: FaultControl?) {
        for _ in 0..<Self.maxPerTurn {
            guard let count = socket.receive(into: &buffer) else { break }
            do throws(DatagramRejection) {
                // The buffer is one byte longer than any valid datagram, so a datagram that fills it is
                // rejected.
                let datagram = try open(buffer[..<min(count, buffer.count)])
                if faults?.table.isBlocked(datagram.sender, membership.localID, at: now) == true {
                    faults?.table.recordBlocked(datagram.sender, membership.localID, at: now)
                    continue
                }
                counters.received += 1
                handle(datagram, at: now)
            } catch {
                counters.rejected[error, default: 0] += 1
            }
        }
        performEffects()
    }

    private func open(_ bytes: ArraySlice<UInt8>) throws(DatagramRejection) -> Datagram {
        if bytes.first == DatagramCipher.version { return try cipher.open(bytes, from: seal.known) }
        let datagram = try seal.open(bytes)
        guard policy.acceptsPlaintext else { throw .unsealed }
        return datagram
    }

    private func handle(_ datagram: Datagram, at now: Instant) {
        let content = datagram.content[...]
        switch datagram.service {
        case .events: events.receive(content, from: datagram.sender, at: now)
        case .links: links.receive(content, from: datagram.sender, at: now)
        case .membership: membership.receive(content, from: datagram.sender, at: now, into: &effects)
        case .clocks:
            let clock = Clock.wallMicroseconds()
            // Read the clock as late as possible, or the time spent in this event loop iteration would count
            // as network delay.
            let now = Clock.now()
            if let response = probes.receive(content, from: datagram.sender, at: now, clock: clock) {
                send(response, for: .clocks, to: datagram.sender)
            }
        }
    }

    /// Runs the timers that are due.
    package func wake(at now: Instant) {
        if membership.deadline <= now { membership.wake(at: now, into: &effects) }
        if probes.deadline <= now, let probe = probes.wake(at: Clock.now()) {
            send(probe.payload, for: .clocks, to: probe.peer)
        }
        if links.deadline <= now { links.wake(at: now) }
        if events.deadline <= now { events.wake(at: now) }
        performEffects()
    }

    /// Announces to the peers that this node is leaving.
    package func leave(at now: Instant) {
        membership.leave(at: now, into: &effects)
        performEffects()
    }

    /// Removes and returns the pending changes of ``membership``.
    package func takeTransitions() -> [MemberTransition] {
        defer { transitions.removeAll() }
        return transitions
    }

    private func performEffects() {
        for effect in effects {
            switch effect {
            case .send(let peer, let payload): send(payload, for: .membership, to: peer)
            case .transition(let transition):
                transitions.append(transition)
                updateLivePeers(transition)
            }
        }
        effects.removeAll(keepingCapacity: true)
    }

    /// Updates the peers to which events are pushed. Only live peers get pushes; the others catch up later.
    private func updateLivePeers(_ transition: MemberTransition) {
        guard transition.member != membership.localID, transition.from != transition.to else { return }
        events.send(to: membership.liveMembers)
    }

    private func send(_ content: [UInt8], for service: DatagramService, to peer: NodeID) {
        let bytes =
            policy.encrypts
            ? cipher.seal(content, for: service, to: peer) : seal.seal(content, for: service, to: peer)
        guard let bytes else { return counters.unsent += 1 }
        outgoing.append(Outgoing(peer: peer, bytes: bytes))
    }

    /// Sends the queued datagrams. Injected faults may delay, duplicate or drop them.
    package func flush(at now: Instant, _ faults: FaultControl?) {
        links.flush(at: now)
        for (peer, content) in links.takePayloads() { send(content, for: .links, to: peer) }
        for (peer, content) in events.takePayloads() { send(content, for: .events, to: peer) }
        while let datagram = delayed.next(at: now) { transmit(datagram) }
        guard !outgoing.isEmpty else { return }
        for datagram in outgoing {
            guard faults?.table.isEmpty == false else {
                transmit(datagram)
                continue
            }
            switch faults?.table.decide(
                from: membership.localID, to: datagram.peer, bytes: datagram.bytes.count, at: now)
            {
            case .drop: break
            case .deliver(let delay, let copies):
                for _ in 0..<copies {
                    let isHeld = delayed.enqueue(datagram, bytes: datagram.bytes.count, until: now + delay)
                    if !isHeld { faults?.table.recordOverflow() }
                }
            case .pass, nil: transmit(datagram)
            }
        }
        outgoing.removeAll(keepingCapacity: true)
    }

    private func transmit(_ datagram: Outgoing) {
        guard let address = addresses[datagram.peer], socket.send(datagram.bytes, to: address) else {
            return counters.unsent += 1
        }
        counters.sent += 1
    }
}

extension DatagramTransport {
    convenience init(socket: consuming UDPSocket, memberList: MemberList, processID: UInt64) {
        let seal = DatagramCodec(
            cluster: memberList.cluster.rawValue, localID: memberList.localID,
            peers: memberList.peers.map(\.id), keys: [])
        self.init(socket: socket, seal: seal, memberList: memberList, process: processID, at: Clock.now())
    }
}
