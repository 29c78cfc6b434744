// Events that are gossiped from node to node.
package import API
package import Clocks
package import Gossip
import Platform
package import Primitives
package import WatchProtocol

/// The gossiped events that this node has published or received.
///
/// Only ``DatagramTransport`` owns this object.
package final class EventLayer: StreamableLog {
    package private(set) var events: EventGossip
    /// The origins and publication timestamps of the events received since the last ``takeArrived()``.
    private(set) var arrived: [(origin: NodeID, stamp: Stamp)] = []
    package static let topic = StreamTopic.events
    package let history: UInt32 = UInt32(truncatingIfNeeded: Entropy.seed())
    /// Whether an event has arrived since the last call of `takeHasNewEvents()`.
    private var hasNewEvents = false
    private var nameOf: (NodeID) -> String
    private var effects: [EventGossip.Effect] = []
    private var payloads: [(peer: NodeID, content: [UInt8])] = []

    /// `process` identifies this run of the node, and increases with each restart.
    init(
        localID: NodeID, peers: [NodeID], process: UInt64, at now: Instant,
        nameOf: @escaping (NodeID) -> String
    ) {
        self.nameOf = nameOf
        events = EventGossip(localID: localID, process: process, peers: peers, seed: Entropy.seed(), at: now)
    }

    /// Updates the set of peers.
    func updatePeers(_ peers: [NodeID], nameOf: @escaping (NodeID) -> String) {
        self.nameOf = nameOf
        for peer in events.known where !peers.contains(peer) { _ = events.remove(peer) }
        for peer in peers { _ = events.add(peer) }
    }

    /// When ``wake(at:)`` must be called next.
    var deadline: Instant { events.deadline }

    func receive(_ content: ArraySlice<UInt8>, from peer: NodeID, at now: Instant) {
        events.receive(content, from: peer, at: now, into: &effects)
        performEffects(at: now)
    }

    /// Sets the peers to which events are pushed.
    func send(to peers: [NodeID]) { events.send(to: peers) }

    func wake(at now: Instant) {
        events.wake(at: now, into: &effects)
        performEffects(at: now)
    }

    package func publish(
        topic: String, _ body: [UInt8], ttl: Instant.TimeAmount, at now: Instant
    ) throws(EventRejection) -> EventID {
        let id = try events.publish(topic: topic, body: body, ttl: ttl, at: now, into: &effects)
        performEffects(at: now)
        return id
    }

    func takePayloads() -> [(peer: NodeID, content: [UInt8])] {
        exchange(&payloads, with: [])
    }

    package func takeArrived() -> [(origin: NodeID, stamp: Stamp)] {
        exchange(&arrived, with: [])
    }

    package func takeHasNewEvents() -> Bool {
        exchange(&hasNewEvents, with: false)
    }

    /// Returns the position at which a stream resumes after `id`, and whether this node knows that event.
    package func position(after id: EventID?) -> (place: UInt64, isKnown: Bool) {
        guard let id else { return (0, true) }
        guard let event = events.event(id) else { return (0, false) }
        return (event.position, true)
    }

    package var lastPosition: UInt64 { events.lastPosition }

    package func dropped(_ query: EventQuery) -> UInt64 { events.lastDroppedPosition }

    package func chunk(
        _ query: EventQuery, after position: UInt64, limit: Int, bytes: Int, _ format: WatchFormat,
        _ api: HTTPAPI
    ) -> LogChunk {
        let found = events.stored(topic: query.topic, after: position, limit: limit)
        var chunk = LogChunk(position: lastPosition, hasMore: false)
        for (count, event) in found.enumerated() {
            if let view = view(of: event) { chunk.append(api.line(of: view, format), at: event.position) }
            if count + 1 == limit || chunk.byteCount > bytes {
                (chunk.position, chunk.hasMore) = (event.position, true)
                break
            }
        }
        return chunk
    }

    /// Returns an event's API representation; nil if a node of another version published it.
    package func view(of event: Event) -> EventView? {
        guard let (event, stamp) = EventStamp.decode(event) else { return nil }
        return EventView(event: event, stamp: stamp, origin: nameOf(event.id.origin))
    }

    private func performEffects(at now: Instant) {
        for effect in effects {
            switch effect {
            case .send(let peer, let content): payloads.append((peer, content))
            case .deliver(let event):
                if event.id.origin != events.localID, let stamp = EventStamp.decode(event)?.stamp {
                    arrived.append((event.id.origin, stamp))
                }
                hasNewEvents = true
            }
        }
        effects.removeAll(keepingCapacity: true)
    }
}
