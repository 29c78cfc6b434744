// The wire format of messages between inboxes.
import API
package import Clocks
package import Links
import NodeSettings
package import Primitives
package import Replication
package import Store

/// An inbox message with the logical timestamps of its sending. Encoded in this order: ID, clocks, five
/// length-prefixed strings (sender, recipient, channel, trace, trace state), global snapshot IDs, body. The
/// recipient is empty for a broadcast, and the trace strings are empty if there is no trace.
package struct StampedMessage {
    /// The maximum size of a message that must fit in one fragment, excluding its snapshot IDs.
    package static let maxUnfragmentedBytes =
        Fragment.maxUnfragmentedBytes - GlobalSnapshotID.maxConcurrent * GlobalSnapshotID.maxEncodedBytes

    package var message: InboxMessage
    package var stamp: Stamp
    /// The global snapshots for which the sender had already recorded its state when it sent this message.
    package var snapshots: [GlobalSnapshotID] = []

    package init(_ message: InboxMessage, _ stamp: Stamp, after snapshots: [GlobalSnapshotID] = []) {
        self.message = message
        self.stamp = stamp
        self.snapshots = snapshots
    }

    package func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: message.body.count + 128)
        writer.fixed(message.id.high)
        writer.fixed(message.id.low)
        stamp.encode(into: &writer)
        writer.string(message.sender)
        writer.string(message.recipient)
        writer.string(message.channel)
        writer.string(message.trace?.traceparent ?? "")
        writer.string(message.trace?.state ?? "")
        GlobalSnapshotID.write(snapshots, to: &writer)
        writer.raw(message.body)
        return writer.take()
    }

    /// Encodes the message, omitting the vector clock (the least essential part) if it would exceed
    /// `maxBytes`.
    package func encoded(within maxBytes: Int) -> [UInt8] {
        let bytes = encoded()
        guard bytes.count > maxBytes, stamp.vector != nil else { return bytes }
        var shorter = self
        shorter.stamp.vector = nil
        return shorter.encoded()
    }

    package init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        do throws(ByteReaderError) {
            let id = RequestID(high: try reader.fixed(), low: try reader.fixed())
            stamp = try Stamp(from: &reader)
            let (sender, recipient, channel) = (try reader.string(), try reader.string(), try reader.string())
            let (trace, state) = (try reader.string(), try reader.string())
            snapshots = try GlobalSnapshotID.read(from: &reader)
            message = InboxMessage(
                sender: sender, recipient: recipient, channel: channel, id: id, body: Array(reader.rest),
                trace: TraceContext(traceparent: Array(trace.utf8)[...], state: state))
        } catch {
            return nil
        }
    }
}

/// Binary metadata attached to an inbox message that goes through the Raft log: the sender's timestamps, then
/// the global snapshot marker. The node that hosts the recipient's inbox reads it. It may be empty.
package struct LoggedContext {
    package var stamp = Stamp()
    package var marker = GlobalSnapshotStamp(node: .zero, process: 0, snapshots: [])

    package init(_ stamp: Stamp, _ marker: GlobalSnapshotStamp) {
        (self.stamp, self.marker) = (stamp, marker)
    }

    package init(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let stamp = try? Stamp(from: &reader), let marker = try? GlobalSnapshotStamp(from: &reader)
        else {
            return
        }
        (self.stamp, self.marker) = (stamp, marker)
    }

    /// Encodes the metadata, omitting the vector clock if the result would be too long.
    package func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        stamp.encode(into: &writer)
        marker.encode(into: &writer)
        guard writer.count > Limits.messageContextBytes, stamp.vector != nil else { return writer.take() }
        var shorter = self
        shorter.stamp.vector = nil
        return shorter.encoded()
    }
}

extension StampedMessage {
    /// Converts a message stored in the replicated state to the format that is sent between nodes.
    package init(_ message: LoggedMessage, to inbox: String) {
        let context = LoggedContext(message.context)
        let content = InboxMessage(
            sender: message.sender, recipient: inbox, channel: message.channel, id: message.id,
            body: message.body)
        self.init(content, context.stamp, after: context.marker.snapshots)
    }
}

extension NodeStatus.InboxItem {
    /// Creates an item for a message that was received or sent at `time`.
    package init(_ stamped: StampedMessage, at time: WallTime, order: UInt64? = nil) {
        self.init(
            id: stamped.message.id.description, from: stamped.message.sender,
            channel: stamped.message.channel,
            body: stamped.message.body, time: time, trace: stamped.message.trace, stamp: stamped.stamp,
            order: order)
    }
}

extension Stamp {
    /// Writes the hybrid time, the Lamport time, and the vector clock's counters by name. An absent clock is
    /// written as zero, or as an empty vector.
    func encode(into writer: inout ByteWriter) {
        (hybrid ?? HybridTime(WallTime(milliseconds: 0))).encode(into: &writer)
        writer.varint(lamport ?? 0)
        let counts = vector?.counts ?? [:]
        writer.varint(UInt64(counts.count))
        for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
            writer.string(name)
            writer.varint(count)
        }
    }

    /// Reads what ``encode(into:)`` wrote.
    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let hybrid = try HybridTime(from: &reader)
        // Reject times outside the years 1970 to 9999, which could not be formatted for display.
        guard 0..<253_402_300_800_000 ~= hybrid.wall.milliseconds else { throw .malformed }
        let lamport = try reader.varint()
        self.init(
            lamport: lamport == 0 ? nil : lamport, hybrid: hybrid.wall.milliseconds == 0 ? nil : hybrid)
        let count = try reader.count()
        guard count <= VectorTime.maxProcesses else { throw .malformed }
        var counts: [String: UInt64] = [:]
        for _ in 0..<count { counts[try reader.string()] = try reader.varint() }
        if count > 0 { vector = VectorTime(counts) }
    }
}

extension MemberList {
    /// Returns the timestamps to send to peers. The vector clock keeps only the entries of nodes, not those
    /// of clients.
    package func peerStamp(_ stamp: Stamp) -> Stamp {
        var peerStamp = stamp
        peerStamp.vector = stamp.vector.flatMap { vector in
            VectorTime(vector.counts.filter { member(named: $0.key) != nil })
        }
        return peerStamp
    }
}
