// Events that are gossiped from node to node.
package import API
package import Clocks
package import Messaging
import Platform
package import Primitives

/// The gossiped events that this node has published or received.
///
/// Only ``DatagramTransport`` owns this object.
package final class EventLayer {
    package private(set) var events: EventGossip
    /// The origins and publication timestamps of the events received since the last ``takeArrived()``.
    private(set) var arrived: [(origin: NodeID, stamp: Stamp)] = []
    /// The value of `events.lastPosition` at the last call of `takeHasNewEvents()`.
    private var notifiedPosition: UInt64 = 0
    package var onPublication: () -> Void = {}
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
        onPublication()
        return id
    }

    package func expectEvents(through id: EventID, at now: Instant) {
        events.expectEvents(through: id, at: now)
    }

    func takePayloads() -> [(peer: NodeID, content: [UInt8])] {
        exchange(&payloads, with: [])
    }

    package func takeArrived() -> [(origin: NodeID, stamp: Stamp)] {
        exchange(&arrived, with: [])
    }

    /// Returns whether readers have got a new event or gap since the last call.
    package func takeHasNewEvents() -> Bool {
        exchange(&notifiedPosition, with: events.lastPosition) != events.lastPosition
    }

    package func view(of item: EventPage.Item) -> EventItemView? {
        switch item {
        case .event(let event): view(of: event).map { .event($0) }
        case .gap(let origin): .gap(origin: nameOf(origin))
        }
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
            }
        }
        effects.removeAll(keepingCapacity: true)
    }
}
