internal import Primitives

/// The updates waiting to be gossiped. The queue holds the newest update per member, and sends the least
/// often transmitted ones first (SWIM, section 4.1; memberlist's TransmitLimitedQueue).
struct GossipQueue: Sendable {
    private struct Entry: Sendable {
        var update: GossipUpdate
        var sent: Int
        /// The update's insertion number. Of two updates that were sent equally often, the newer one is sent
        /// first.
        var number: UInt64
    }

    private var entries: [Entry] = []
    private var number: UInt64 = 0

    var count: Int { entries.count }

    /// Queues an update, replacing any queued update about the same member.
    mutating func add(_ update: GossipUpdate) {
        remove(about: update.member)
        number += 1
        entries.append(Entry(update: update, sent: 0, number: number))
    }

    mutating func remove(about member: NodeID) { entries.removeAll { $0.update.member == member } }

    /// Appends as many queued updates as fit in `capacity` bytes. `urgent` is written first, without
    /// increasing its transmission count. Updates that have been sent `limit` times are removed from the
    /// queue.
    mutating func encode(into writer: inout ByteWriter, capacity: Int, limit: Int, urgent: GossipUpdate?) {
        entries.sort { ($0.sent, $1.number) < ($1.sent, $0.number) }
        let start = writer.count
        if let urgent { urgent.encode(into: &writer) }
        for index in entries.indices where entries[index].update != urgent {
            var encoded = ByteWriter(capacity: 40)
            entries[index].update.encode(into: &encoded)
            guard writer.count - start + encoded.count <= capacity else { break }
            writer.raw(encoded.bytes)
            entries[index].sent += 1
        }
        entries.removeAll { $0.sent >= limit }
    }
}
