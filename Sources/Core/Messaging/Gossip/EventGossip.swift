// Event dissemination without a leader or a quorum: epidemic push, plus anti-entropy with random peers to
// repair losses (Demers et al., "Epidemic Algorithms for Replicated Database Maintenance", 1987).

public import Primitives

/// The event gossip state of one node. Between two restarts, a node delivers each event at most once.
///
/// The caller sends the emitted datagrams, which may be lost, and calls ``wake(at:into:)`` at ``deadline``.
public struct EventGossip: Sendable {
    /// An action for the caller of the state machine to perform.
    public enum Effect: Equatable, Sendable {
        /// Send a datagram of at most ``MembershipOptions/maxPayloadBytes`` bytes.
        case send(to: NodeID, payload: [UInt8])
        /// Deliver a new event, which was published by this node or by a peer.
        case deliver(Event)
    }

    struct StoredEvent: Sendable {
        var event: Event
        /// The number of remaining gossip rounds in which this node pushes the event to peers.
        var pushesLeft: Int
        /// When to send the next delivery receipt to the node that published the event, and the backoff after
        /// that. Nil once that node has acknowledged the receipt.
        var receipt: (at: Instant, wait: Instant.TimeAmount)?
        /// The nodes that have confirmed receiving the event. Used only on the node that published it.
        var reached: [NodeID: EventCoverage.Entry] = [:]
    }

    /// A partially received event.
    struct Partial: Sendable {
        var first: EventFragment
        var received: Instant
        var parts: [ArraySlice<UInt8>?]
    }

    /// This node's ID.
    public let localID: NodeID
    /// The number that identifies this run of the node. It increases with every restart.
    public let process: UInt64
    /// The settings.
    public let options: EventOptions
    /// The counters since startup.
    public internal(set) var counters = EventCounters()
    /// When ``wake(at:into:)`` must be called.
    public private(set) var deadline: Instant

    /// The stored events, in arrival order.
    var entries: [StoredEvent] = []
    var storedBytes = 0
    /// Sorted by stream.
    var records: [StreamRecord] = []
    var partial: [Partial] = []
    var peers: [NodeID]
    var origins: Set<NodeID>
    var random: SeededRandom
    var rounds: UInt64 = 0
    /// The first event stream (publishing process) that the next anti-entropy digest lists. Digests continue
    /// from here when not all streams fit into one datagram.
    var cursor = EventStream.first
    private var published: UInt64 = 0
    /// Increases whenever readers have a new event or gap; see ``Event/position``.
    public internal(set) var lastPosition: UInt64 = 0
    private let addressOnly = AddressOnlyMarker()

    /// Creates an empty store that exchanges events with the given peers.
    ///
    /// - Parameters:
    ///   - process: Must increase with every restart of this node.
    ///   - peers: The cluster's other nodes. Any beyond ``EventOptions/maxPeers`` are ignored.
    ///   - options: The round interval must be positive.
    public init(
        localID: NodeID, process: UInt64, peers: [NodeID], options: EventOptions = EventOptions(),
        seed: UInt64,
        at now: Instant
    ) {
        precondition(options.round > .zero)
        self.localID = localID
        self.process = process
        self.options = options
        self.peers = Array(Set(peers).subtracting([localID]).sorted().prefix(EventOptions.maxPeers))
        origins = Set(self.peers).union([localID])
        random = SeededRandom(seed: seed)
        deadline = now + random.next(in: .zero..<options.round)
    }

    /// Publishes an event. It is delivered locally at once, and pushed to peers in the next round. A full
    /// store evicts its oldest events.
    ///
    /// - Parameters:
    ///   - topic: At most ``EventOptions/maxTopicBytes`` bytes.
    ///   - body: At most ``EventOptions/maxBodyBytes`` bytes.
    ///   - ttl: How long the event is stored and offered to nodes that missed it.
    public mutating func publish(
        topic: String, body: [UInt8], ttl: Instant.TimeAmount, at now: Instant, into effects: inout [Effect]
    ) throws(EventRejection) -> EventID {
        guard !topic.isEmpty, topic.utf8.count <= EventOptions.maxTopicBytes else { throw .badTopic }
        guard body.count <= EventOptions.maxBodyBytes else { throw .bodyTooLong }
        guard ttl.milliseconds > 0, ttl <= EventOptions.maxTTL else { throw .badTTL }
        expire(at: now)
        published += 1
        counters.published += 1
        let id = EventID(origin: localID, process: process, counter: published)
        store(
            Event(
                id: id, topic: topic, body: body, ttl: ttl, hops: 0, age: .zero, received: now, position: 0),
            into: &effects)
        return id
    }

    /// The last event of this process; nil if it has published none.
    public var lastPublished: EventID? {
        published == 0 ? nil : EventID(origin: localID, process: process, counter: published)
    }

    /// Handles a datagram from `peer`. Malformed datagrams and those from unknown nodes are counted and
    /// ignored.
    public mutating func receive(
        _ payload: ArraySlice<UInt8>, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        counters.bytesReceived += UInt64(payload.count)
        guard peer != localID, origins.contains(peer) else {
            counters.unknownSenders += 1
            return
        }
        do throws(ByteReaderError) {
            switch try EventMessage(payload) {
            case .part(let part): handle(part, at: now, into: &effects)
            case .digest(let digest): handleDigest(digest, from: peer, at: now, into: &effects)
            case .receipts(let receipts): recordReceipts(receipts, from: peer, into: &effects)
            case .noted(let receipts): clearReceipts(receipts, acknowledgedBy: peer)
            }
        } catch {
            counters.malformed += 1
        }
    }

    /// Runs a gossip round if one is due.
    public mutating func wake(at now: Instant, into effects: inout [Effect]) {
        guard deadline <= now else { return }
        deadline = now + options.round
        rounds += 1
        expire(at: now)
        abandonMissingEvents(at: now)
        forgetOldStream(at: now)
        push(at: now, into: &effects)
        sendReceipts(at: now, into: &effects)
        // Readers that start now should not take the losses of earlier processes for their own.
        if options.compareEvery > 0, rounds == 1 {
            for peer in peers.prefix(options.fanout) {
                sendDigest(to: peer, wantsReply: true, into: &effects)
            }
        }
        if options.compareEvery > 0, rounds % UInt64(options.compareEvery) == 0, !peers.isEmpty {
            let peer = peers[Int(random.next(below: UInt64(peers.count)))]
            counters.comparisons += 1
            sendDigest(to: peer, wantsReply: true, into: &effects)
        }
    }

    /// Restricts gossip to the given peers, for example to those not considered dead. Events are still
    /// accepted from all known nodes.
    public mutating func send(to peers: [NodeID]) {
        self.peers = Set(peers).intersection(origins).subtracting([localID]).sorted()
    }

    /// The peers whose datagrams are accepted.
    public var known: Set<NodeID> { origins.subtracting([localID]) }

    /// Adds a peer. Returns false if it is already known or there are too many peers.
    public mutating func add(_ peer: NodeID) -> Bool {
        guard peer != localID, !origins.contains(peer), origins.count <= EventOptions.maxPeers else {
            return false
        }
        origins.insert(peer)
        peers.insert(peer, at: peers.firstIndex { $0 > peer } ?? peers.count)
        return true
    }

    /// Removes a peer, and returns false if it was unknown. Its events are still accepted from other peers.
    public mutating func remove(_ peer: NodeID) -> Bool {
        guard peer != localID, origins.remove(peer) != nil else { return false }
        peers.removeAll { $0 == peer }
        return true
    }

    // MARK: Queries

    /// Whether no events are stored.
    public var isEmpty: Bool { entries.isEmpty }

    /// The stored events, in arrival order.
    public var stored: [Event] { entries.map(\.event) }

    /// Returns an event, or nil if it is not stored.
    public func event(_ id: EventID) -> Event? { entries.first { $0.event.id == id }?.event }

    /// Returns the state of an event on this node.
    public func state(of id: EventID) -> EventState {
        if let entries = entries.first(where: { $0.event.id == id }) {
            return entries.pushesLeft > 0 ? .spreading : .kept
        }
        if partial.contains(where: { $0.first.id == id }) { return .gathering }
        return hasSeen(id) ? .forgotten : .unknown
    }

    /// Returns the nodes known to have an event. The origin lists all nodes that sent a receipt; other nodes
    /// list only themselves. Returns nil if the event is not stored.
    public func coverage(of id: EventID) -> EventCoverage? {
        guard let entries = entries.first(where: { $0.event.id == id }) else { return nil }
        let here = EventCoverage.Entry(node: localID, hops: entries.event.hops, age: entries.event.age)
        return EventCoverage(reached: (entries.reached.values + [here]).sorted { $0.node < $1.node })
    }

    // MARK: Storage

    var localStream: EventStream { EventStream(origin: localID, process: process) }

    func hasSeen(_ id: EventID) -> Bool {
        recordIndex(of: id.stream).map { records[$0].seen.contains(id.counter) } ?? false
    }

    /// Stores and delivers an event that has not been seen before.
    mutating func store(_ event: Event, into effects: inout [Effect]) {
        let isOwn = event.id.origin == localID
        entries.append(
            StoredEvent(
                event: event, pushesLeft: options.pushes,
                receipt: isOwn ? nil : (event.received, options.round * 2)))
        storedBytes += event.body.count + event.topic.utf8.count
        recordArrival(of: event.id, at: event.received)
        while entries.count > options.maxEvents || storedBytes > options.maxBytes {
            counters.evicted += 1
            drop(at: 0, isEvicted: true)
        }
        effects.append(.deliver(event))
    }

    private mutating func drop(at index: Int, isEvicted: Bool) {
        let event = entries.remove(at: index).event
        if let record = recordIndex(of: event.id.stream) {
            records[record].recordDrop(of: event, isEvicted: isEvicted)
            // An event that was held back has no position yet.
            if event.position == 0 { records[record].lastLossPosition = lastPosition + 1 }
        }
        storedBytes -= event.body.count + event.topic.utf8.count
    }

    private mutating func expire(at now: Instant) {
        for index in entries.indices.reversed() where entries[index].event.expires <= now {
            counters.expired += 1
            drop(at: index, isEvicted: false)
        }
        partial.removeAll { now - $0.received > .seconds(10) }
    }
}
