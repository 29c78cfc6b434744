public import Primitives

/// A hybrid logical clock timestamp (Kulkarni et al., "Logical Physical Clocks", 2014): the greatest physical
/// time known to its creator, in milliseconds, and a counter of events within that millisecond.
///
/// If one event happened before another, it has the smaller timestamp. A timestamp is never further ahead of
/// true time than the fastest participating clock.
public struct HybridTime: Hashable, Comparable, Sendable {
    /// The physical part.
    public let wall: WallTime
    /// Orders timestamps that have the same physical part.
    public let counter: UInt16

    /// Creates a timestamp from its physical and logical parts.
    public init(_ wall: WallTime, _ counter: UInt16 = 0) {
        self.wall = wall
        self.counter = counter
    }

    /// Orders by the physical part, then by the counter.
    public static func < (a: HybridTime, b: HybridTime) -> Bool {
        (a.wall, a.counter) < (b.wall, b.counter)
    }

    /// The text format, e.g. `2026-11-22T10:52:33.120Z/0003`. The counter has four hexadecimal digits, so
    /// that for the years 0 to 9999 the strings sort in time order.
    public var text: String {
        let digits = String(counter, radix: 16)
        return "\(wall.rfc3339)/" + String(repeating: "0", count: 4 - digits.utf8.count) + digits
    }

    /// Writes the milliseconds since 1970 and the counter, ten bytes in all.
    public func encode(into writer: inout ByteWriter) {
        writer.fixed(wall.milliseconds)
        writer.fixed(counter)
    }

    /// Decodes the output of ``encode(into:)``. Accepts any value, even one outside the calendar's range.
    public init(from reader: inout ByteReader) throws(ByteReaderError) {
        let wall = WallTime(milliseconds: try reader.fixed(Int64.self))
        self.init(wall, try reader.fixed(UInt16.self))
    }

    /// The smallest timestamp greater than this one.
    var next: HybridTime {
        counter < .max
            ? HybridTime(wall, counter + 1) : HybridTime(WallTime(milliseconds: wall.milliseconds + 1))
    }
}
