internal import Primitives

/// Identifies the sequence of events published by one process.
struct EventStream: Hashable, Comparable, Sendable {
    var origin: NodeID
    var process: UInt64

    static let first = EventStream(origin: .zero, process: 0)
    static let last = EventStream(origin: NodeID(.max), process: .max)

    static func < (a: EventStream, b: EventStream) -> Bool {
        (a.origin, a.process) < (b.origin, b.process)
    }
}

/// The sequence numbers seen from one process, as sorted, non-adjacent ranges.
struct SeenCounters: Equatable, Sendable {
    /// The maximum number of ranges. If there would be more, the two lowest ranges are merged, and the
    /// missing sequence numbers between them count as seen.
    static let maxRanges = 64

    private(set) var ranges: [ClosedRange<UInt64>] = []

    func contains(_ counter: UInt64) -> Bool { ranges.contains { $0.contains(counter) } }

    func overlaps(_ other: ClosedRange<UInt64>) -> Bool { ranges.contains { $0.overlaps(other) } }

    /// Adds sequence numbers below `UInt64.max`. Returns the missing numbers that now count as seen, if
    /// ranges were merged to stay within ``maxRanges``.
    @discardableResult mutating func formUnion(_ added: ClosedRange<UInt64>) -> ClosedRange<UInt64>? {
        let start: Int = ranges.firstIndex { $0.upperBound + 1 >= added.lowerBound } ?? ranges.count
        let end: Int = ranges.firstIndex { $0.lowerBound > added.upperBound + 1 } ?? ranges.count
        let merged: ClosedRange<UInt64> = ranges[start..<end].reduce(added) {
            min($0.lowerBound, $1.lowerBound)...max($0.upperBound, $1.upperBound)
        }
        ranges.replaceSubrange(start..<end, with: [merged])
        guard ranges.count > Self.maxRanges else { return nil }
        let skipped: ClosedRange<UInt64> = (ranges[0].upperBound + 1)...(ranges[1].lowerBound - 1)
        ranges[0...1] = [ranges[0].lowerBound...ranges[1].upperBound]
        return skipped
    }

    /// Writes the number of ranges, then each range's distance from the previous one and its length minus
    /// one.
    func encode(into writer: inout ByteWriter) {
        writer.varint(UInt64(ranges.count))
        var end: UInt64 = 0
        for range in ranges {
            writer.varint(range.lowerBound - end)
            writer.varint(range.upperBound - range.lowerBound)
            end = range.upperBound
        }
    }

    init() {}

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let count = try reader.count()
        guard count <= Self.maxRanges else { throw .malformed }
        var end: UInt64 = 0
        for index in 0..<count {
            let (lower, lowerOverflowed) = end.addingReportingOverflow(try reader.varint())
            let (upper, upperOverflowed) = lower.addingReportingOverflow(try reader.varint())
            // Reject adjacent ranges: a valid sender would have merged them into one.
            guard !lowerOverflowed, !upperOverflowed, upper < .max, lower > 0, index == 0 || lower > end + 1
            else {
                throw .malformed
            }
            ranges.append(lower...upper)
            end = upper
        }
    }
}
