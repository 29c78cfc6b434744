// Broadcast over perfect links (reliable, duplicate-free point-to-point links), as a state machine that
// outputs messages to send and to deliver.

public import Primitives

/// One node's state for all kinds of broadcast.
///
/// The caller sends the emitted messages over perfect links (``DeliveryGuarantee/perfect``), using a link
/// message kind reserved for broadcast, and passes in the messages that arrive. The guarantees hold only if
/// no message expires on a link. A restarted process counts as crashed.
public struct Broadcast: Sendable {
    /// An action for the caller of the state machine to perform.
    public enum Effect: Equatable, Sendable {
        /// Send these bytes to the peer over a perfect link.
        case send(to: NodeID, bytes: [UInt8])
        /// Deliver a message to the application.
        case deliver(BroadcastMessage)
        /// Tell the application that up to this many messages will not be delivered.
        case missed(UInt64)
    }

    /// A message of a uniform broadcast (delivered only once a majority has it) that some nodes may not have
    /// received yet.
    private struct Pending {
        var bytes: [UInt8]
        var holders: Set<NodeID>
        /// When it is given up unless it has been delivered.
        var expires: Instant
        var isDelivered = false
        /// The peers that have restarted since, and have probably lost their copy.
        var restarted: Set<NodeID> = []
    }

    /// How long the copies that still go to a restarted peer have to complete a majority.
    private static let restartGrace: Instant.TimeAmount = .seconds(5)

    /// This node's ID and process number.
    public let localID: NodeID, process: UInt64
    /// The settings.
    public let options: BroadcastOptions
    /// The other nodes, ordered by ID. The list may change at any time.
    public var peers: [NodeID]
    /// The nodes of which a majority must have a uniform message; empty for all nodes.
    public var voters: Set<NodeID> = []

    private var localCounters = BroadcastCounters()
    private var numbers = [UInt64](repeating: 0, count: BroadcastKind.allCases.count + 1)
    private var seen = SeenMessages()
    private var pending: [BroadcastID: Pending] = [:]
    /// The IDs of the messages in ``pending`` that were already delivered, oldest first. An ID that is no
    /// longer in ``pending`` is skipped.
    private var deliveredOrder = FIFO<BroadcastID>()
    /// No undelivered uniform message expires earlier.
    private var nextExpiry: Instant = .never
    private var causal: CausalDelivery
    private let addressOnly = AddressOnlyMarker()

    /// Creates the initial state.
    ///
    /// - Parameter process: Must be nonzero, and increase with every restart of this node.
    public init(
        localID: NodeID, process: UInt64, peers: [NodeID], options: BroadcastOptions = BroadcastOptions()
    ) {
        self.localID = localID
        self.process = process
        self.options = options
        self.peers = Set(peers).subtracting([localID]).sorted()
        causal = CausalDelivery(
            localID: localID, process: process, maxHeld: options.maxHeld, timeout: options.causalTimeout)
    }

    /// When ``wake(at:into:)`` must be called.
    public var deadline: Instant { min(causal.deadline, nextExpiry) }

    /// The counters since startup.
    public var counters: BroadcastCounters {
        var counters = localCounters
        counters.late += causal.late
        counters.skipped = causal.skipped
        return counters
    }

    /// The number of uniform broadcast messages that not all nodes have yet (`pending`), and of causal
    /// messages waiting for their predecessors (`held`).
    public var load: (pending: Int, held: Int) { (pending.count, causal.heldCount) }

    /// Whether a message waits for a majority or for its predecessors.
    public var hasUndelivered: Bool { causal.heldCount > 0 || pending.values.contains { !$0.isDelivered } }

    /// Broadcasts a message to all nodes, including this one.
    ///
    /// - Throws: ``BroadcastRejection``. The state is then unchanged.
    public mutating func broadcast(
        _ bytes: [UInt8], _ kind: BroadcastKind, at now: Instant, into effects: inout [Effect]
    ) throws(BroadcastRejection) -> BroadcastID {
        let number = numbers[Int(kind.rawValue)] + 1
        let id = BroadcastID(kind: kind, origin: localID, process: process, number: number)
        var vector: [CausalEntry] = kind == .causal ? causal.dependencies : []
        // The entries of former members would eventually leave no space for the content.
        vector.removeAll { !isMember($0.node) }
        let message = CausalDelivery.Message(id: id, vector: vector, bytes: bytes)
        let payload = message.encode()
        guard payload.count <= Link.maxMessageBytes else { throw .tooLong }
        if kind == .uniform, !evictIfFull() { throw .full }
        numbers[Int(kind.rawValue)] = number
        localCounters.broadcast += 1
        _ = seen.record(id, limit: options.maxTrackedNumbers)
        for peer in peers { effects.append(.send(to: peer, bytes: payload)) }
        switch kind {
        case .bestEffort, .reliable: deliver(message, into: &effects)
        case .causal:
            causal.recordOwn(id)
            deliver(message, into: &effects)
        case .uniform:
            awaitMajority(for: message, holders: [localID], at: now, into: &effects)
        }
        return id
    }

    /// Handles a message from a peer's perfect link. Malformed messages are counted and ignored.
    public mutating func receive(
        _ payload: ArraySlice<UInt8>, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard peers.contains(peer), let message = try? CausalDelivery.Message(from: payload),
            message.id.kind != .bestEffort || message.id.origin == peer
        else {
            localCounters.malformed += 1
            return
        }
        // When a peer relays this node's own message back, don't deliver it as a new message. For uniform
        // broadcast, count it as that peer's acknowledgement.
        if message.id.origin == localID {
            return message.id.kind == .uniform ? confirm(message.id, by: peer, into: &effects) : ()
        }
        switch seen.record(message.id, limit: options.maxTrackedNumbers) {
        case .late:
            localCounters.late += 1
            effects.append(.missed(1))
        case .duplicate:
            localCounters.duplicates += 1
            if message.id.kind == .uniform { confirm(message.id, by: peer, into: &effects) }
        case .new: handleNew(message, payload, from: peer, at: now, into: &effects)
        }
    }

    /// Delivers the causal messages whose wait has timed out, and gives up such uniform ones.
    public mutating func wake(at now: Instant, into effects: inout [Effect]) {
        advanceCausal(into: &effects) { $0.wake(at: now, into: &$1) }
        guard nextExpiry <= now else { return }
        let expired: [BroadcastID] = pending.filter { !$1.isDelivered && $1.expires <= now }.map(\.key)
        for id in expired { pending[id] = nil }
        localCounters.overflows += UInt64(expired.count)
        if !expired.isEmpty { effects.append(.missed(UInt64(expired.count))) }
        nextExpiry = pending.values.filter { !$0.isDelivered }.map(\.expires).min() ?? .never
    }

    /// Shortens the wait of the uniform messages whose majority depends on peers that have restarted.
    ///
    /// They are not sent again, because the peer's earlier process may have delivered them.
    public mutating func recordRestart(of peer: NodeID, at now: Instant) {
        for (id, var entry) in pending where !entry.isDelivered {
            entry.restarted.insert(peer)
            if !isMajority(entry.holders.union(Set(peers).subtracting(entry.restarted))) {
                entry.expires = min(entry.expires, now + Self.restartGrace)
                nextExpiry = min(nextExpiry, entry.expires)
            }
            pending[id] = entry
        }
    }

    /// How far this node has delivered its peers' causal messages, in an opaque form.
    ///
    /// The next process sets it before it receives any. Otherwise it would wait for them, and report them as
    /// missed.
    public var causalPosition: [UInt8] {
        get {
            var writer: ByteWriter = ByteWriter()
            for entry in causal.dependencies where peers.contains(entry.node) {
                for number in [entry.node.rawValue, entry.process, entry.count] { writer.varint(number) }
            }
            return writer.take()
        }
        set {
            var reader: ByteReader = ByteReader(newValue[...])
            while let node = try? reader.varint(), let process = try? reader.varint(),
                let count = try? reader.varint()
            {
                causal.resume(after: CausalEntry(node: NodeID(node), process: process, count: count))
            }
        }
    }

    // MARK: Helpers

    private func isMember(_ node: NodeID) -> Bool { node == localID || peers.contains(node) }

    private mutating func handleNew(
        _ message: CausalDelivery.Message, _ payload: ArraySlice<UInt8>, from peer: NodeID, at now: Instant,
        into effects: inout [Effect]
    ) {
        let id = message.id
        switch id.kind {
        case .bestEffort: deliver(message, into: &effects)
        case .reliable:
            relay(payload, except: [id.origin, peer], into: &effects)
            deliver(message, into: &effects)
        case .causal:
            relay(payload, except: [id.origin, peer], into: &effects)
            var message = message
            // Drop dependencies on unknown nodes, so that they neither block delivery nor use memory.
            message.vector.removeAll { !isMember($0.node) && !causal.knows($0.node) }
            advanceCausal(into: &effects) { $0.receive(message, at: now, into: &$1) }
        case .uniform:
            guard evictIfFull() else {
                localCounters.overflows += 1
                return effects.append(.missed(1))
            }
            // In uniform broadcast, a relayed copy serves as the acknowledgement. So relay the message to all
            // peers, including the one that sent it.
            relay(payload, except: [], into: &effects)
            awaitMajority(for: message, holders: [localID, peer], at: now, into: &effects)
        }
    }

    /// Delivers the causal messages that have become ready, after a notice of any that were skipped for them.
    private mutating func advanceCausal(
        into effects: inout [Effect], _ step: (inout CausalDelivery, inout [CausalDelivery.Message]) -> Void
    ) {
        var ready: [CausalDelivery.Message] = []
        let skipped = causal.skipped
        step(&causal, &ready)
        if causal.skipped != skipped { effects.append(.missed(causal.skipped &- skipped)) }
        for message in ready { deliver(message, into: &effects) }
    }

    private mutating func relay(
        _ payload: ArraySlice<UInt8>, except: [NodeID], into effects: inout [Effect]
    ) {
        localCounters.relayed += 1
        let bytes = Array(payload)
        if isPlanted(.nobodyRelays) { return }
        for peer in peers where !except.contains(peer) { effects.append(.send(to: peer, bytes: bytes)) }
    }

    private mutating func deliver(_ message: CausalDelivery.Message, into effects: inout [Effect]) {
        localCounters.delivered += 1
        effects.append(.deliver(BroadcastMessage(id: message.id, bytes: message.bytes)))
    }

    private mutating func awaitMajority(
        for message: CausalDelivery.Message, holders: Set<NodeID>, at now: Instant,
        into effects: inout [Effect]
    ) {
        let expires: Instant = now + options.uniformTimeout
        pending[message.id] = Pending(bytes: message.bytes, holders: holders, expires: expires)
        nextExpiry = min(nextExpiry, expires)
        checkQuorum(message.id, into: &effects)
    }

    private func isMajority(_ nodes: Set<NodeID>) -> Bool {
        let deciders: Set<NodeID> = voters.isEmpty ? Set(peers + [localID]) : voters
        return nodes.count(where: deciders.contains) * 2 > deciders.count
    }

    /// Records that a peer has a uniform message.
    private mutating func confirm(_ id: BroadcastID, by peer: NodeID, into effects: inout [Effect]) {
        guard pending[id]?.holders.insert(peer).inserted == true else { return }
        checkQuorum(id, into: &effects)
    }

    /// Delivers a uniform message once a majority has it, and drops it once all nodes have it.
    private mutating func checkQuorum(_ id: BroadcastID, into effects: inout [Effect]) {
        guard let entry = pending[id] else { return }
        let nodeCount = peers.count + 1
        var hasMajority = isMajority(entry.holders)
        if isPlanted(.uniformDoesNotWait) { hasMajority = true }
        if !entry.isDelivered, hasMajority {
            pending[id]?.isDelivered = true
            deliveredOrder.append(id)
            localCounters.delivered += 1
            effects.append(.deliver(BroadcastMessage(id: id, bytes: entry.bytes)))
        }
        if entry.holders.count == nodeCount { pending[id] = nil }
    }

    /// Evicts the oldest already delivered messages from ``pending`` while it is full. Returns false if none
    /// can be evicted.
    private mutating func evictIfFull() -> Bool {
        while pending.count >= options.maxPending || deliveredOrder.count > 2 * options.maxPending {
            guard let oldest = deliveredOrder.next() else { return false }
            if pending.removeValue(forKey: oldest) != nil { localCounters.evicted += 1 }
        }
        return true
    }
}
