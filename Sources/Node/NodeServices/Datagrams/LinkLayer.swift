// The links between this node and its peers, and the broadcasts built on them.
package import API
package import Messaging
package import NodeSettings
import Platform
package import Primitives

/// This node's links to all peers, for point-to-point messages and broadcasts.
///
/// Only ``DatagramTransport`` owns it.
package final class LinkLayer {
    /// The `kind` of a link message, which selects its consumer.
    private enum MessageKind: UInt8 {
        case broadcast = 1
        /// A fragment of a point-to-point message.
        case fragment = 2
        /// A receipt for messages that were consumed from an inbox.
        case receipt = 3
        /// An empty message, which only connects the link.
        case greeting = 5
        /// Counts the broadcasts that the link has abandoned. Kind 4 is used by level 5.
        case gap = 6
    }

    /// The final outcome of a link message.
    package enum Outcome {
        case acknowledged, expired, lost
    }

    /// An event for the users of the links.
    package enum Event {
        /// A broadcast or a reassembled message from a peer.
        case message([UInt8], from: NodeID, on: DeliveryGuarantee)
        /// The IDs of this node's messages that were consumed from a peer's inbox.
        case receipt(ArraySlice<UInt8>, from: NodeID)
        /// This many broadcasts may not have reached this node.
        case missed(UInt64)
        /// A fragment was retransmitted; `attempts` is the total so far.
        case retransmitted(UInt64, attempts: Int, to: NodeID)
        /// A fragment reached its final outcome. The number is the one that ``send(_:to:on:expires:at:)``
        /// returned.
        case ended(UInt64, Outcome, to: NodeID)
        /// The link to a former member was closed, with the fragments in flight.
        case removed(NodeID)
    }

    /// How long a link keeps retransmitting a broadcast, a receipt or a greeting.
    private static let deliveryTimeout = Instant.TimeAmount.seconds(3_600)

    /// The links, by peer.
    package private(set) var links: [NodeID: Link] = [:] {
        didSet { cachedLinkDeadline = nil }
    }
    private var cachedLinkDeadline: Instant?
    /// The state of the broadcast protocols.
    package private(set) var broadcast: Broadcast
    /// Pending events for the users of the links.
    private(set) var events: [Event] = []
    /// The datagram payloads that are waiting to be sent, each with its destination.
    private(set) var payloads: [(peer: NodeID, content: [UInt8])] = []

    /// Newly connected peer processes that have not been reported yet.
    private(set) var connected: [(peer: NodeID, cause: LinkCause, incarnation: UInt64)] = []

    private var effects: [Link.Effect] = []
    private var broadcastEffects: [Broadcast.Effect] = []
    private var peersToFlush: Set<NodeID> = []
    private var peers: [NodeID]
    private var reassemblers: [NodeID: Reassembler] = [:]
    private var lastMessageNumber: UInt64 = 0
    private var gaps: [NodeID: MissedBroadcasts] = [:]
    /// Called when this node has sent or received a broadcast.
    package var onBroadcast: () -> Void = {}

    /// `process` identifies this run of the node, and increases with each restart.
    init(localID: NodeID, peers: [NodeID], process: UInt64, at now: Instant) {
        broadcast = Broadcast(localID: localID, process: process, peers: peers)
        self.peers = peers
        for peer in peers { connect(to: peer, at: now) }
    }

    /// Connects at once. Otherwise the peer would learn of a restart only by losing its next messages.
    private func connect(to peer: NodeID, at now: Instant) {
        links[peer] = Link(incarnation: broadcast.process, seed: Entropy.seed())
        post([], for: .greeting, to: peer, at: now)
    }

    /// Sends an unfragmented message. If that fails, the peer learns that it has missed `count` broadcasts.
    private func post(
        _ bytes: [UInt8], for kind: MessageKind, to peer: NodeID, orReport count: UInt64? = nil,
        at now: Instant
    ) {
        let number: UInt64? = try? links[peer]?.send(
            bytes, kind: kind.rawValue, on: .perfect, expires: now + Self.deliveryTimeout, at: now)
        if let count, links[peer] != nil {
            gaps[peer, default: MissedBroadcasts()].add(count, unlessDelivered: number, at: now)
            onBroadcast()
        }
        peersToFlush.insert(peer)
    }

    /// Updates the set of peers. Messages in flight to removed peers are dropped.
    func updatePeers(_ peers: [NodeID], at now: Instant) {
        for peer in self.peers where !peers.contains(peer) {
            events.append(.removed(peer))
            links[peer] = nil
            reassemblers[peer] = nil
            gaps[peer] = nil
        }
        for peer in peers where links[peer] == nil { connect(to: peer, at: now) }
        self.peers = peers
        broadcast.peers = peers
    }

    package func setVoters(_ voters: Set<NodeID>) { broadcast.voters = voters }

    package func resumeCausalBroadcasts(at position: [UInt8]) { broadcast.causalPosition = position }

    /// When ``wake(at:)`` must be called next.
    var deadline: Instant {
        min(linkDeadline, Self.deadline(&broadcast))
    }

    /// Cached, so that an idle turn's cost does not grow with the cluster.
    private var linkDeadline: Instant {
        if let cachedLinkDeadline { return cachedLinkDeadline }
        let earliest: Instant = Self.deadline(&links)
        cachedLinkDeadline = earliest
        return earliest
    }

    /// The states are passed `inout`, because reading the properties or iterating would copy them.
    private static func deadline(_ broadcast: inout Broadcast) -> Instant { broadcast.deadline }

    private static func deadline(_ links: inout [NodeID: Link]) -> Instant {
        func deadline(of link: inout Link) -> Instant { link.deadline }
        var earliest: Instant = .never
        var index = links.startIndex
        while index != links.endIndex {
            earliest = min(earliest, deadline(of: &links.values[index]))
            links.formIndex(after: &index)
        }
        return earliest
    }

    /// Handles the content of a datagram.
    func receive(_ content: ArraySlice<UInt8>, from peer: NodeID, at now: Instant) {
        links[peer]?.receive(content, at: now, into: &effects)
        peersToFlush.insert(peer)
        performEffects(from: peer, at: now)
    }

    /// Runs the timers that are due.
    func wake(at now: Instant) {
        for peer in linkDeadline <= now ? peers : [] where (links[peer]?.deadline ?? .never) <= now {
            links[peer]?.wake(at: now, into: &effects)
            peersToFlush.insert(peer)
            performEffects(from: peer, at: now)
        }
        if broadcast.deadline <= now {
            broadcast.wake(at: now, into: &broadcastEffects)
            performBroadcastEffects(at: now)
        }
    }

    /// Broadcasts a message to all nodes, including this one.
    package func sendBroadcast(
        _ bytes: [UInt8], _ kind: BroadcastKind, at now: Instant
    ) throws(BroadcastRejection) -> BroadcastID {
        let id = try broadcast.broadcast(bytes, kind, at: now, into: &broadcastEffects)
        performBroadcastEffects(at: now)
        return id
    }

    /// Sends a message to a peer. Returns one number per fragment, which identifies that fragment in later
    /// outcome events.
    ///
    /// - Throws: If the link rejects the message. Nothing was sent then.
    package func send(
        _ bytes: [UInt8], to peer: NodeID, on guarantee: DeliveryGuarantee, expires: Instant, at now: Instant
    ) throws(LinkRejection) -> [UInt64] {
        guard let load = links[peer]?.load, let options = links[peer]?.options else { throw .full }
        lastMessageNumber += 1
        let parts = Fragment.parts(of: bytes, number: lastMessageNumber)
        guard !parts.isEmpty else { throw .tooLong }
        // Send all fragments or none.
        let size = bytes.count + parts.count * 16
        guard load.messages + parts.count <= options.maxMessages, load.bytes + size <= options.maxBytes
        else { throw .full }
        peersToFlush.insert(peer)
        var numbers: [UInt64] = []
        for part in parts {
            let number = try links[peer]?.send(
                part, kind: MessageKind.fragment.rawValue, on: guarantee, expires: expires, at: now)
            if let number { numbers.append(number) }
        }
        return numbers
    }

    package func peersAwaitingBroadcasts(sentBy time: Instant) -> [NodeID] {
        peers.filter { gaps[$0]?.hasAny(sentBy: time) == true }
    }

    /// Stops retransmitting a message that was sent with the stubborn guarantee (repeat until stopped).
    package func stop(_ number: UInt64, to peer: NodeID) { _ = links[peer]?.stop(number) }

    /// Tells a peer which of its messages were consumed from a local inbox.
    package func acknowledge(_ names: [UInt8], to peer: NodeID, at now: Instant) {
        post(names, for: .receipt, to: peer, at: now)
    }

    package func takeEvents() -> [Event] {
        guard !events.isEmpty else { return [] }
        defer { events.removeAll(keepingCapacity: true) }
        return events
    }

    /// Builds the datagrams to send in this event loop iteration.
    func flush(at now: Instant) {
        guard !peersToFlush.isEmpty else { return }
        for peer in peersToFlush {
            if let count = gaps[peer]?.takeUnreported(), count > 0 {
                var writer: ByteWriter = ByteWriter()
                writer.varint(count)
                post(writer.take(), for: .gap, to: peer, orReport: count, at: now)
            }
            links[peer]?.flush(at: now, into: &effects)
            performEffects(from: peer, at: now)
        }
        peersToFlush.removeAll(keepingCapacity: true)
    }

    /// Adds the link statistics to the node's status.
    package func addStats(in status: inout NodeStatus, _ memberList: MemberList) {
        for index in status.links.indices {
            guard let peer = memberList.member(named: status.links[index].name), let link = links[peer.id]
            else {
                continue
            }
            status.links[index].datagramStats = NodeStatus.Peer.DatagramStats(
                isConnected: link.state == .connected, roundTrip: link.roundTrip, counters: link.counters)
        }
    }

    func takePayloads() -> [(peer: NodeID, content: [UInt8])] {
        exchange(&payloads, with: [])
    }

    package func takeConnected() -> [(peer: NodeID, cause: LinkCause, incarnation: UInt64)] {
        exchange(&connected, with: [])
    }

    private func performEffects(from peer: NodeID, at now: Instant) {
        for effect in effects {
            switch effect {
            case .transmit(let content): payloads.append((peer, content))
            case .deliver(let message) where message.kind == MessageKind.broadcast.rawValue:
                broadcast.receive(message.bytes, from: peer, at: now, into: &broadcastEffects)
                onBroadcast()
            case .deliver(let message) where message.kind == MessageKind.fragment.rawValue:
                if let parcel = reassemblers[peer, default: Reassembler()].receive(message.bytes) {
                    events.append(.message(parcel, from: peer, on: message.guarantee))
                }
            case .deliver(let message) where message.kind == MessageKind.gap.rawValue:
                var reader: ByteReader = ByteReader(message.bytes)
                if let count = try? reader.varint() { events.append(.missed(count)) }
            case .deliver(let message) where message.kind == MessageKind.receipt.rawValue:
                events.append(.receipt(message.bytes, from: peer))
            case .retransmitted(let number, let attempts):
                events.append(.retransmitted(number, attempts: attempts, to: peer))
            case .acknowledged(let number): end(number, .acknowledged, to: peer)
            case .expired(let number, _): end(number, .expired, to: peer)
            case .lost(let number): end(number, .lost, to: peer)
            case .connected(let cause, let incarnation):
                connected.append((peer, cause, incarnation))
                // Discard incomplete messages from the peer's previous process.
                reassemblers[peer] = nil
                if cause == .restarted { broadcast.recordRestart(of: peer, at: now) }
            case .deliver: break
            }
        }
        effects.removeAll(keepingCapacity: true)
        performBroadcastEffects(at: now)
    }

    private func end(_ number: UInt64, _ outcome: Outcome, to peer: NodeID) {
        gaps[peer]?.end(number, wasDelivered: outcome == .acknowledged)
        events.append(.ended(number, outcome, to: peer))
    }

    private func performBroadcastEffects(at now: Instant) {
        for effect in broadcastEffects {
            switch effect {
            case .send(let peer, let bytes):
                post(bytes, for: .broadcast, to: peer, orReport: 1, at: now)
            case .deliver(let message):
                events.append(.message(message.bytes, from: message.id.origin, on: .perfect))
            case .missed(let count): events.append(.missed(count))
            }
        }
        broadcastEffects.removeAll(keepingCapacity: true)
    }
}
