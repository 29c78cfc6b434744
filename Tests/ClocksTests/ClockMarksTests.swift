import Clocks
import Primitives
import Testing

@Suite struct ClockMarksTests {
    private static let wall: WallTime = WallTime(milliseconds: 1_800_000_000_000)
    private var clocks: ProcessClocks = ProcessClocks(name: "a")

    private static func at(_ offset: Int64) -> WallTime { WallTime(milliseconds: wall.milliseconds + offset) }

    private func restart(from marks: ClockMarks, at wall: WallTime) throws -> ProcessClocks {
        var writer: ByteWriter = ByteWriter()
        marks.encode(into: &writer)
        var reader: ByteReader = ByteReader(writer.bytes)
        var restarted: ProcessClocks = ProcessClocks(name: "a")
        restarted.restore(try ClockMarks(from: &reader), at: wall)
        restarted.tick(at: wall)
        return restarted
    }

    @Test(arguments: [0, -3_600_000] as [Int64])
    mutating func `clocks continue after a crash, also if the wall clock was set back`(step: Int64) throws {
        try clocks.observe(Stamp(lamport: 900, vector: VectorTime(["b": 7])), at: Self.wall)
        let marks: ClockMarks = ClockMarks(reserving: clocks, after: nil, at: Self.wall)
        try clocks.observe(Stamp(lamport: 5_000, vector: VectorTime(["b": 99])), at: Self.at(500))
        #expect(marks.covers(clocks, at: Self.at(500)) && !marks.needsRenewal(for: clocks, at: Self.at(500)))
        let restarted: ProcessClocks = try restart(from: marks, at: Self.at(step))
        #expect(restarted.lamport > clocks.lamport && restarted.hybrid > clocks.hybrid)
        #expect(clocks.vector.compared(with: restarted.vector) == .before)
    }

    @Test mutating func `clocks are exact after a clean stop`() throws {
        try clocks.observe(Stamp(lamport: 900, vector: VectorTime(["b": 7])), at: Self.wall)
        let restarted: ProcessClocks = try restart(from: ClockMarks(exactly: clocks), at: Self.at(1))
        #expect(restarted.lamport == 902 && restarted.vector.counts == ["a": 2, "b": 7])
        #expect(restarted.hybrid == HybridTime(Self.at(1)))
    }

    @Test mutating func `only a jump has to wait for new marks`() throws {
        clocks.tick(at: Self.wall)
        let (marks, later): (ClockMarks, WallTime) = (
            ClockMarks(reserving: clocks, after: nil, at: Self.wall), Self.at(60_000)
        )
        clocks.tick(at: later)
        #expect(marks.covers(clocks, at: later) && marks.needsRenewal(for: clocks, at: later))
        for stamp in [
            Stamp(lamport: 1 << 30), Stamp(vector: VectorTime(["b": 1])),
            Stamp(hybrid: HybridTime(Self.at(69_000))),
        ] {
            var jumped: ProcessClocks = clocks
            try jumped.observe(stamp, at: later)
            #expect(!marks.covers(jumped, at: later))
        }
    }

    @Test mutating func `a hybrid mark of a clock that was years ahead is discarded`() throws {
        clocks.tick(at: Self.at(1 << 37))
        #expect(try restart(from: ClockMarks(exactly: clocks), at: Self.wall).hybrid.wall == Self.wall)
    }

    @Test mutating func `one bad clock of a peer does not hide the others`() {
        let ahead: Stamp = Stamp(
            lamport: 9, hybrid: HybridTime(Self.at(30_000)), vector: VectorTime(["b": 4]))
        #expect(clocks.merge(ahead, at: Self.wall) == .ahead(milliseconds: 30_000, limit: .seconds(10)))
        #expect(clocks.lamport == 10 && clocks.vector["b"] == 4 && clocks.hybrid.wall == Self.wall)
        let large: Stamp = Stamp(
            lamport: ProcessClocks.maxCount - 1, hybrid: HybridTime(Self.at(5)),
            vector: VectorTime(["b": 6, "c": .max]))
        #expect(clocks.merge(large, at: Self.wall) == .tooLarge(.lamport))
        #expect(clocks.lamport == 11 && clocks.vector.counts == ["a": 2, "b": 6])
        #expect(clocks.hybrid.wall == Self.at(5))
    }

    @Test mutating func `peers and clients can follow the largest accepted count`() throws {
        let limit: UInt64 = ProcessClocks.maxObservedCount
        #expect(throws: ClockError.tooLarge(.lamport)) {
            try clocks.observe(Stamp(lamport: limit + 1), at: Self.wall)
        }
        try clocks.observe(Stamp(lamport: limit, vector: VectorTime(["a": limit])), at: Self.wall)
        var peer: ProcessClocks = ProcessClocks(name: "b")
        #expect(peer.merge(clocks.stamp, at: Self.wall) == nil && peer.lamport == limit + 2)
        try clocks.observe(peer.stamp, at: Self.wall)
    }
}
