// The links between this node and its peers, and the broadcasts built on them.
import API
import Links
import Platform
import Primitives

/// This node's links to all peers, for point-to-point messages and broadcasts.
///
/// Only ``DatagramTransport`` owns it.
final class LinkLayer {
    /// The `kind` of a link message, which selects its consumer.
    private enum User: UInt8 {
        case broadcast = 1
        /// A fragment of a point-to-point message.
        case parcel = 2
        /// A receipt for messages that were consumed from an inbox.
        case receipt = 3
        /// A fragment of a global snapshot message.
        case cut = 4
    }

    /// The final outcome of a link message.
    enum Outcome {
        case acknowledged, expired, lost
    }

    /// An event for the users of the links.
    enum News {
        /// A reassembled message from a peer. It may be a duplicate, unless its delivery guarantee excludes
        /// that.
        case parcel([UInt8], from: NodeID, mayRepeat: Bool)
        /// The IDs of this node's messages that were consumed from a peer's inbox.
        case receipt(ArraySlice<UInt8>, from: NodeID)
        /// A peer's global snapshot message.
        case cut([UInt8], from: NodeID)
        /// The first or a new process of a peer has responded.
        case process(UInt64, of: NodeID)
        /// A fragment was retransmitted; `attempts` is the total so far.
        case repeated(UInt64, attempts: Int, to: NodeID)
        /// A fragment reached its final outcome. The number is the one that ``send(_:to:on:expires:at:)``
        /// returned.
        case ended(UInt64, Outcome, to: NodeID)
    }

    /// How long a link tries to deliver a broadcast or receipt, if its queue has space.
    private static let patience = Instant.Span.seconds(3_600)

    /// The links, by peer.
    private(set) var links: [NodeID: Link] = [:]
    /// This node's state for global snapshots.
    var cuts: Cuts
    /// Snapshots for which the node must record its state before it does anything else.
    var unrecorded: [CutID] = []
    /// Whether a snapshot that this node started has completed and has not been reported yet.
    var hasCompleteCut = false
    /// The state of the broadcast protocols.
    private(set) var broadcast: Broadcast
    /// Broadcast messages waiting for local delivery.
    private(set) var heard: [BroadcastMessage] = []
    /// Pending events for the users of the links.
    private(set) var news: [News] = []
    /// Payloads for datagrams.
    private(set) var payloads: [(peer: NodeID, content: [UInt8])] = []

    /// Newly connected peer processes that have not been reported yet.
    private(set) var connected: [(peer: NodeID, cause: LinkCause, incarnation: UInt64)] = []

    private var effects: [Link.Effect] = []
    private var spreading: [Broadcast.Effect] = []
    private var touched: Set<NodeID> = []
    private var peers: [NodeID]
    private var parcels: [NodeID: Parcels] = [:]
    private var lastParcel: UInt64 = 0
    /// Snapshot messages waiting to be sent, in order, with their expiry.
    private var untold: [NodeID: [(bytes: [UInt8], expires: Instant)]] = [:]

    /// `process` increases with each restart of the node.
    init(own: NodeID, peers: [NodeID], process: UInt64) {
        broadcast = Broadcast(own: own, process: process, peers: peers)
        cuts = Cuts(own: own, process: process, peers: peers)
        self.peers = peers
        for peer in peers { links[peer] = Link(incarnation: process, seed: Entropy.seed()) }
    }

    /// Updates the set of peers. Messages in flight to removed peers are dropped.
    func follow(_ peers: [NodeID]) {
        for peer in self.peers where !peers.contains(peer) {
            links[peer] = nil
            parcels[peer] = nil
            untold[peer] = nil
        }
        for peer in peers where links[peer] == nil {
            links[peer] = Link(incarnation: broadcast.process, seed: Entropy.seed())
        }
        self.peers = peers
        (broadcast.peers, cuts.peers) = (peers, peers)
    }

    /// When ``wake(at:)`` must be called next.
    var deadline: Instant {
        // Passed `inout`, because iterating would copy each link.
        func deadline(of link: inout Link) -> Instant { link.deadline }
        var earliest = min(broadcast.deadline, cuts.deadline)
        var place = links.startIndex
        while place != links.endIndex {
            earliest = min(earliest, deadline(of: &links.values[place]))
            links.formIndex(after: &place)
        }
        return earliest
    }

    /// Handles the content of a datagram.
    func receive(_ content: ArraySlice<UInt8>, from peer: NodeID, at now: Instant) {
        links[peer]?.receive(content, at: now, into: &effects)
        touched.insert(peer)
        carryOut(from: peer, at: now)
    }

    /// Runs the timers that are due.
    func wake(at now: Instant) {
        for peer in peers where (links[peer]?.deadline ?? .never) <= now {
            links[peer]?.wake(at: now, into: &effects)
            touched.insert(peer)
            carryOut(from: peer, at: now)
        }
        if cuts.deadline <= now { cuts.wake(at: now) }
        if broadcast.deadline <= now {
            broadcast.wake(at: now, into: &spreading)
            spread(at: now)
        }
    }

    /// Broadcasts a message to all nodes, including this one.
    func say(
        _ bytes: [UInt8], _ kind: BroadcastKind, at now: Instant
    ) throws(BroadcastRefusal) -> BroadcastID {
        let id = try broadcast.broadcast(bytes, kind, at: now, into: &spreading)
        spread(at: now)
        return id
    }

    /// Sends a message to a peer, and returns the numbers under which its fragments' outcomes are reported.
    ///
    /// - Throws: If the link rejects the message. Nothing was sent then.
    func send(
        _ bytes: [UInt8], to peer: NodeID, on rung: LinkRung, expires: Instant, at now: Instant
    ) throws(LinkRefusal) -> [UInt64] {
        try send(bytes, for: .parcel, to: peer, on: rung, expires: expires, at: now)
    }

    /// Whether the link to a peer has capacity for all messages of these lengths.
    func hasRoom(for lengths: [Int], to peer: NodeID) -> Bool {
        guard let load = links[peer]?.load, let options = links[peer]?.options else { return false }
        let parts = lengths.reduce(0) { $0 + Parcel.partCount($1) }
        return load.messages + parts <= options.mostMessages
            && load.bytes + lengths.reduce(parts * 16, +) <= options.mostBytes
    }

    /// Queues a global snapshot message for a peer. Messages are sent in order as the link has capacity.
    func tell(_ bytes: [UInt8], to peer: NodeID, until expires: Instant) {
        untold[peer, default: []].append((bytes, expires))
    }

    private func tellOfCuts(at now: Instant) {
        for (peer, waiting) in untold {
            var count = 0
            for (bytes, expires) in waiting {
                do throws(LinkRefusal) {
                    _ = try send(bytes, for: .cut, to: peer, on: .fifo, expires: expires, at: now)
                } catch {
                    // A message that can never be sent is dropped.
                    if error == .full { break }
                }
                count += 1
            }
            untold[peer] = count == waiting.count ? nil : Array(waiting[count...])
        }
    }

    private func send(
        _ bytes: [UInt8], for user: User, to peer: NodeID, on rung: LinkRung, expires: Instant,
        at now: Instant
    ) throws(LinkRefusal) -> [UInt64] {
        guard let load = links[peer]?.load, let options = links[peer]?.options else { throw .full }
        lastParcel += 1
        let parts = Parcel.parts(of: bytes, number: lastParcel)
        guard !parts.isEmpty else { throw .tooLong }
        // Send all fragments or none.
        let room = bytes.count + parts.count * 16
        guard load.messages + parts.count <= options.mostMessages, load.bytes + room <= options.mostBytes
        else { throw .full }
        touched.insert(peer)
        var numbers: [UInt64] = []
        for part in parts {
            let number = try links[peer]?.send(
                part, kind: user.rawValue, on: rung, expires: expires, at: now)
            if let number { numbers.append(number) }
        }
        return numbers
    }

    /// Stops retransmitting a stubborn message.
    func stop(_ number: UInt64, to peer: NodeID) { _ = links[peer]?.stop(number) }

    /// Tells a peer which of its messages were consumed from a local inbox.
    func acknowledge(_ names: [UInt8], to peer: NodeID, at now: Instant) {
        // Fails if the peer has been down for long. The receipt is then lost.
        _ = try? links[peer]?.send(
            names, kind: User.receipt.rawValue, on: .perfect, expires: now + Self.patience, at: now)
        touched.insert(peer)
    }

    func takeNews() -> [News] {
        guard !news.isEmpty else { return [] }
        defer { news.removeAll(keepingCapacity: true) }
        return news
    }

    /// Builds this turn's datagrams.
    func flush(at now: Instant) {
        if !untold.isEmpty { tellOfCuts(at: now) }
        guard !touched.isEmpty else { return }
        for peer in touched {
            links[peer]?.flush(at: now, into: &effects)
            carryOut(from: peer, at: now)
        }
        touched.removeAll(keepingCapacity: true)
    }

    /// Adds the link statistics to the node's status.
    func show(in status: inout NodeStatus, _ roster: Roster) {
        for place in status.links.indices {
            guard let peer = roster.member(named: status.links[place].name), let link = links[peer.id] else {
                continue
            }
            status.links[place].ladder = NodeStatus.Peer.Ladder(
                isConnected: link.state == .connected, roundTrip: link.roundTrip, counters: link.counters)
        }
    }

    func takePayloads() -> [(peer: NodeID, content: [UInt8])] {
        defer { payloads = [] }
        return payloads
    }

    func takeHeard() -> [BroadcastMessage] {
        defer { heard.removeAll() }
        return heard
    }

    func takeConnected() -> [(peer: NodeID, cause: LinkCause, incarnation: UInt64)] {
        defer { connected.removeAll() }
        return connected
    }

    private func carryOut(from peer: NodeID, at now: Instant) {
        for effect in effects {
            switch effect {
            case .transmit(let content): payloads.append((peer, content))
            case .deliver(let message) where message.kind == User.broadcast.rawValue:
                broadcast.receive(message.bytes, from: peer, at: now, into: &spreading)
            case .deliver(let message) where message.kind == User.parcel.rawValue:
                if let parcel = parcels[peer, default: Parcels()].receive(message.bytes) {
                    news.append(.parcel(parcel, from: peer, mayRepeat: !message.rung.isAcknowledged))
                }
            case .deliver(let message) where message.kind == User.cut.rawValue:
                if let parcel = parcels[peer, default: Parcels()].receive(message.bytes) {
                    news.append(.cut(parcel, from: peer))
                }
            case .deliver(let message) where message.kind == User.receipt.rawValue:
                news.append(.receipt(message.bytes, from: peer))
            case .repeated(let number, let attempts):
                news.append(.repeated(number, attempts: attempts, to: peer))
            case .acknowledged(let number): news.append(.ended(number, .acknowledged, to: peer))
            case .expired(let number, _): news.append(.ended(number, .expired, to: peer))
            case .lost(let number): news.append(.ended(number, .lost, to: peer))
            case .connected(let cause, let incarnation):
                connected.append((peer, cause, incarnation))
                news.append(.process(incarnation, of: peer))
                // Discard incomplete messages from the peer's previous process.
                parcels[peer] = nil
            case .deliver: break
            }
        }
        effects.removeAll(keepingCapacity: true)
        spread(at: now)
    }

    private func spread(at now: Instant) {
        for effect in spreading {
            switch effect {
            case .send(let peer, let bytes):
                // Fails if the peer has been down for long. The link counts that.
                _ = try? links[peer]?.send(
                    bytes, kind: User.broadcast.rawValue, on: .perfect, expires: now + Self.patience, at: now)
                touched.insert(peer)
            case .deliver(let message): heard.append(message)
            }
        }
        spreading.removeAll(keepingCapacity: true)
    }
}
