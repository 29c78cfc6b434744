public import Primitives

/// Upper bounds of a process's logical clocks, from which it continues after a restart.
///
/// The bounds are reserved ahead, so that they are rarely written.
public struct ClockMarks: Equatable, Sendable {
    /// The number of events by which the Lamport clock and the vector's entries are reserved.
    static let reservedEvents: UInt64 = 1 << 18
    /// How far the hybrid mark is ahead of the wall clock, and at least of the hybrid clock, in milliseconds.
    static let reservedWallTime: Int64 = 2_000, reservedHybridTime: Int64 = 250
    /// A hybrid time up to this many milliseconds ahead of the wall clock needs no mark, because a process
    /// that has crashed restarts that far ahead.
    static let restartLead: Int64 = 500
    /// A hybrid mark further ahead than this many milliseconds came from a wrong clock, and is discarded.
    static let maxLead: Int64 = 86_400_000

    var lamport: UInt64
    var hybrid: HybridTime
    var vector: [String: UInt64]
    /// Whether these are the clocks' values at a clean stop.
    var isExact: Bool

    /// Creates the marks of a process that has stopped.
    public init(exactly clocks: ProcessClocks) {
        (lamport, hybrid, vector, isExact) = (clocks.lamport, clocks.hybrid, clocks.vector.counts, true)
    }

    /// Creates marks ahead of the clocks, and not below the `previous` ones.
    public init(reserving clocks: ProcessClocks, after previous: ClockMarks?, at wall: WallTime) {
        lamport = clocks.lamport + Self.reservedEvents
        vector = clocks.vector.counts.mapValues { $0 + Self.reservedEvents }
        let time: Int64 = max(
            wall.milliseconds + Self.reservedWallTime,
            clocks.hybrid.wall.milliseconds + Self.reservedHybridTime)
        hybrid = max(HybridTime(WallTime(milliseconds: time)), previous?.hybrid ?? clocks.hybrid)
        isExact = false
    }

    /// Whether a process that restarts from these marks continues after the clocks' current values.
    public func covers(_ clocks: ProcessClocks, at wall: WallTime) -> Bool {
        !isExact && covers(clocks, spare: 0) && (clocks.hybrid <= hybrid || !clocks.isAhead(of: wall))
    }

    /// Whether half of a reserve is used up.
    public func needsRenewal(for clocks: ProcessClocks, at wall: WallTime) -> Bool {
        let time: Int64 = max(
            wall.milliseconds + Self.reservedWallTime / 2,
            clocks.hybrid.wall.milliseconds + Self.reservedHybridTime / 2)
        return time > hybrid.wall.milliseconds || !covers(clocks, spare: Self.reservedEvents / 2)
    }

    private func covers(_ clocks: ProcessClocks, spare: UInt64) -> Bool {
        clocks.lamport + spare <= lamport
            && clocks.vector.counts.allSatisfy { $0.value + spare <= vector[$0.key] ?? 0 }
    }

    /// Writes the marks.
    public func encode(into writer: inout ByteWriter) {
        writer.bool(isExact)
        writer.varint(lamport)
        hybrid.encode(into: &writer)
        writer.varint(UInt64(vector.count))
        for (name, count) in vector.sorted(by: { $0.key < $1.key }) {
            writer.string(name)
            writer.varint(count)
        }
    }

    /// Decodes the output of ``encode(into:)``.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        isExact = try reader.bool()
        lamport = try reader.varint()
        hybrid = try HybridTime(from: &reader)
        vector = [:]
        for _ in 0..<(try reader.count()) { vector[try reader.string()] = try reader.varint() }
    }
}
