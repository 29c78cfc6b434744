public import Primitives

extension Stamp {
    /// Writes the hybrid time, the Lamport time, and the vector clock's counters by name. An absent clock is
    /// written as zero, or as an empty vector.
    public func encode(into writer: inout ByteWriter) {
        (hybrid ?? HybridTime(WallTime(milliseconds: 0))).encode(into: &writer)
        writer.varint(lamport ?? 0)
        let counts: [String: UInt64] = vector?.counts ?? [:]
        writer.varint(UInt64(counts.count))
        for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
            writer.string(name)
            writer.varint(count)
        }
    }

    /// Reads what ``encode(into:)`` wrote.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        let hybrid: HybridTime = try HybridTime(from: &reader)
        // Reject times outside the years 1970 to 9999, which could not be formatted for display.
        guard 0..<253_402_300_800_000 ~= hybrid.wall.milliseconds else { throw .malformed }
        let lamport: UInt64 = try reader.varint()
        self.init(
            lamport: lamport == 0 ? nil : lamport, hybrid: hybrid.wall.milliseconds == 0 ? nil : hybrid)
        let count: Int = try reader.count()
        guard count <= VectorTime.maxProcesses else { throw .malformed }
        var counts: [String: UInt64] = [:]
        for _ in 0..<count { counts[try reader.string()] = try reader.varint() }
        if count > 0 { vector = VectorTime(counts) }
    }

    /// Reads the stamp with which `bytes` begin. It has no clocks if they are empty or malformed.
    public init(leading bytes: [UInt8]) {
        var reader: ByteReader = ByteReader(bytes)
        self = (try? Stamp(from: &reader)) ?? Stamp()
    }

    /// Encodes the stamp, omitting the vector clock if the result would be too long.
    public func encoded(within maxBytes: Int) -> [UInt8] {
        var writer: ByteWriter = ByteWriter(capacity: 64)
        encode(into: &writer)
        guard writer.count > maxBytes, vector != nil else { return writer.take() }
        return Stamp(lamport: lamport, hybrid: hybrid).encoded(within: maxBytes)
    }

    /// Raises the clocks so that this event comes after an earlier one.
    public mutating func follow(_ earlier: Stamp) {
        if let other = earlier.lamport { lamport = max(lamport ?? 0, min(other, ProcessClocks.maxCount) + 1) }
        if let other = earlier.hybrid { hybrid = max(hybrid ?? other, other.next) }
        if let own = vector, let other = earlier.vector {
            vector = VectorTime(own.merged(with: other).counts)
        }
    }
}
