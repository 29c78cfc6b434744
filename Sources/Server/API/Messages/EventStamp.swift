public import Clocks
public import Messaging
import Primitives

extension EventOptions {
    /// The maximum size of a user's payload in bytes. The rest of the event body holds the timestamps.
    public static let maxPayloadBytes: Int = 4_096
}

/// Encodes the timestamps that precede the user's payload in an event body.
public enum EventStamp {
    /// The size without a vector: the Lamport time, and the hybrid time's milliseconds and counter.
    public static let byteCount: Int = 18
    /// Set in the Lamport time if a vector follows. Release 0.5.0 would take the vector for payload.
    private static let vectorFlag: UInt64 = 1 << 63

    /// Returns the timestamps followed by the payload. Omits the vector if the body has no space for it.
    public static func encode(_ stamp: Stamp, before payload: [UInt8]) -> [UInt8] {
        var writer: ByteWriter = ByteWriter(capacity: payload.count + byteCount)
        writer.fixed((stamp.lamport ?? 0) | (stamp.vector == nil ? 0 : vectorFlag))
        (stamp.hybrid ?? HybridTime(WallTime(milliseconds: 0))).encode(into: &writer)
        if let counts = stamp.vector?.counts {
            writer.varint(UInt64(counts.count))
            for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
                writer.string(name)
                writer.varint(count)
            }
            guard writer.count + payload.count <= EventOptions.maxBodyBytes else {
                return encode(Stamp(lamport: stamp.lamport, hybrid: stamp.hybrid), before: payload)
            }
        }
        writer.raw(payload)
        return writer.take()
    }

    /// Splits an event into payload and timestamps. Returns nil if the timestamps are missing or outside the
    /// years 1970 to 9999.
    public static func decode(_ event: Event) -> (event: Event, stamp: Stamp)? {
        var reader: ByteReader = ByteReader(event.body)
        do throws(ByteReaderError) {
            let lamport: UInt64 = try reader.fixed()
            let hybrid: HybridTime = try HybridTime(from: &reader)
            guard 0..<253_402_300_800_000 ~= hybrid.wall.milliseconds else { return nil }
            var stamp: Stamp = Stamp(lamport: lamport & ~vectorFlag, hybrid: hybrid)
            if lamport & vectorFlag != 0 {
                var counts: [String: UInt64] = [:]
                for _ in 0..<(try reader.count()) { counts[try reader.string()] = try reader.varint() }
                stamp.vector = VectorTime(counts)
            }
            var event: Event = event
            event.body = Array(reader.rest)
            return (event, stamp)
        } catch {
            return nil
        }
    }
}
