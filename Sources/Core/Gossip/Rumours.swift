internal import Primitives

/// The updates waiting to be gossiped: the newest one per member, with the least transmitted first (SWIM,
/// section 4.1; memberlist's TransmitLimitedQueue).
struct Rumours: Sendable {
    private struct Entry: Sendable {
        var rumour: Rumour
        var sent: Int
        /// Breaks ties between equally transmitted updates in favour of the newer one.
        var number: UInt64
    }

    private var entries: [Entry] = []
    private var number: UInt64 = 0

    var count: Int { entries.count }

    /// Queues an update, replacing any queued update about the same member.
    mutating func add(_ rumour: Rumour) {
        remove(about: rumour.member)
        number += 1
        entries.append(Entry(rumour: rumour, sent: 0, number: number))
    }

    mutating func remove(about member: NodeID) { entries.removeAll { $0.rumour.member == member } }

    /// Appends as many updates as fit. `urgent` goes first and is not counted as a transmission. Updates that
    /// have been sent `limit` times are dropped.
    mutating func encode(into writer: inout ByteWriter, room: Int, limit: Int, urgent: Rumour?) {
        entries.sort { ($0.sent, $1.number) < ($1.sent, $0.number) }
        let start = writer.count
        if let urgent { urgent.encode(into: &writer) }
        for place in entries.indices where entries[place].rumour != urgent {
            var one = ByteWriter(capacity: 40)
            entries[place].rumour.encode(into: &one)
            guard writer.count - start + one.count <= room else { break }
            writer.raw(one.bytes)
            entries[place].sent += 1
        }
        entries.removeAll { $0.sent >= limit }
    }
}
