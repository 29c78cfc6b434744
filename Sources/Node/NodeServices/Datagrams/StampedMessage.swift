// The wire format of messages between inboxes.
package import Clocks
import Messaging
package import NodeSettings
import Primitives
package import Replication

/// An inbox message with the logical timestamps of its sending. Encoded in this order: ID, clocks, five
/// length-prefixed strings (sender, recipient, channel, trace, trace state), a list that only level 5 fills,
/// body. The recipient is empty for a broadcast, and the trace strings are empty if there is no trace.
package struct StampedMessage {
    /// The maximum size of a message that must fit in one fragment.
    package static let maxUnfragmentedBytes = Fragment.maxUnfragmentedBytes

    package var message: InboxMessage
    package var stamp: Stamp

    package init(_ message: InboxMessage, _ stamp: Stamp) {
        self.message = message
        self.stamp = stamp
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
        writer.byte(0)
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
            for _ in 0..<2 * Int(try reader.byte()) { _ = try reader.varint() }
            message = InboxMessage(
                sender: sender, recipient: recipient, channel: channel, id: id, body: Array(reader.rest),
                trace: TraceContext(traceparent: Array(trace.utf8)[...], state: state))
        } catch {
            return nil
        }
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
