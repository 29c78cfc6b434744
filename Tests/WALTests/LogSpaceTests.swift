import Consensus
import DiskSimulator
import Primitives
import Testing
import WAL

@Suite struct LogSpaceTests {
    private let large: Limits = Limits(segmentBytes: 1 << 16)
    /// One block of the disk.
    private let extentFile = 4096

    @Test func `a long log keeps one segment and the extent file open, also after reads and recovery`() throws
    {
        let disk: SimulatedDisk = try makeDisk()
        var wal = try openLog(disk)
        try wal.append(entries: entries(1...40, bytes: 1_000))
        try wal.sync()
        #expect(try contents(wal) == entries(1...40, bytes: 1_000))
        #expect(disk.paths(ending: ".log").count > 10 && disk.openFiles == 2)
        wal.close()
        let again = try openLog(disk)
        #expect(try contents(again).count == 40 && disk.openFiles == 2)
        again.close()
        #expect(disk.openFiles == 0)
    }

    @Test func `small segments free the preallocated space of a full disk`() throws {
        let disk: SimulatedDisk = try makeDisk(limits: large)
        var wal = try openLog(disk, limits: large)
        try wal.append(entries: entries(1...5))
        try wal.sync()
        while try wal.prepareSpare() {}
        disk.capacity = disk.usedBytes
        try wal.resizeSegments(to: small.segmentBytes)
        #expect(disk.usedBytes <= 2 * small.segmentBytes + extentFile)
        #expect(try contents(wal) == entries(1...5))
        try wal.append(entries: entries(6...7))
        try wal.compact(below: index(6))
        #expect(disk.usedBytes == small.segmentBytes + extentFile)
        #expect(try contents(openLog(disk.afterCrash(seed: 1), limits: large)) == entries(6...7))
    }

    @Test(arguments: 0..<20) func `a crash while resizing loses nothing`(step: Int) throws {
        let disk: SimulatedDisk = try makeDisk(limits: large)
        var wal = try openLog(disk, limits: large)
        let state: HardState = HardState(term: Term(1), vote: NodeID(2), commit: index(5))
        try wal.append(hardState: state, entries: entries(1...5))
        try wal.sync()
        while try wal.prepareSpare() {}
        disk.die(after: step)
        try? wal.resizeSegments(to: small.segmentBytes)
        let again = try openLog(disk.afterCrash(seed: UInt64(step)), limits: large)
        #expect(try contents(again) == entries(1...5))
        #expect(again.recovered.hardState == state)
    }

    @Test func `compaction frees space for a write that waits for it`() throws {
        let disk: SimulatedDisk = try makeDisk()
        var wal = try openLog(disk)
        try wal.append(
            hardState: HardState(term: Term(1), commit: index(10)), entries: entries(1...20, bytes: 1_000))
        try wal.sync()
        disk.capacity = disk.usedBytes
        try wal.append(entries: entries(21...24, bytes: 1_000))
        let isBlocked: Bool = (try? wal.sync()) == nil
        #expect(isBlocked)
        try wal.compactWhileFull(below: index(20))
        try wal.sync()
        let kept: [Entry] = try contents(openLog(disk.afterCrash(seed: 1)))
        #expect(Array(kept.suffix(14)) == entries(11...24, bytes: 1_000))
    }
}
