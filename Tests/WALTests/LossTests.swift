import Consensus
import DiskSimulator
import Primitives
import Testing
import WAL

/// Whatever happens to one file, recovery must not take an acknowledged write for an unwritten one.
@Suite struct LossTests {
    static let last = LogPosition(index: index(8), term: Term(2))
    static let extent = directory + ".extent"

    /// Two segments. The last batch has entries 7 and 8, and a vote.
    static func makeLog(losesPower: Bool) throws -> SimulatedDisk {
        let disk = try makeDisk()
        var wal = try openLog(disk)
        for number in 1...6 {
            try wal.append(entries: [entry(number, bytes: 300)])
            try wal.sync()
        }
        try wal.append(
            hardState: HardState(term: Term(2), vote: NodeID(1)), entries: entries(7...8, term: 2, bytes: 300)
        )
        try wal.sync()
        #expect(disk.paths(ending: ".log").count == 2)
        return losesPower ? disk.fork() : disk.copy()
    }

    private func recover(_ disk: SimulatedDisk) throws(WALError) -> Recovered {
        try WriteAheadLog.recover(disk: disk, directory: directory, identity: identity, limits: small)
    }

    /// Whether the log is rejected, reports a loss, or still answers for the last entry and the vote.
    private func isSafe(_ disk: SimulatedDisk) -> Bool {
        guard let found = try? recover(disk), found.loss == nil else { return true }
        return (found.lostTail ?? found.log.last) == Self.last && found.hardState.vote == NodeID(1)
    }

    @Test(arguments: [false, true]) func `no damage to one file goes unnoticed`(losesPower: Bool) throws {
        let disk = try Self.makeLog(losesPower: losesPower)
        for path in disk.paths(ending: ".log") + [Self.extent] {
            let bytes = try #require(disk.contents(path))
            for start in stride(from: 0, to: bytes.count, by: 61) {
                var (flipped, erased, sector) = (bytes, bytes, bytes)
                flipped[start] ^= 4
                for offset in start..<bytes.count { erased[offset] = 0 }
                for offset in start..<min(start + 512, bytes.count) { sector[offset] = 0 }
                for damaged in [flipped, erased, sector, Array(bytes[..<start])] {
                    disk.put(path, damaged)
                    #expect(isSafe(disk), "\(path) at \(start)")
                }
            }
            disk.delete(path)
            #expect(isSafe(disk), "\(path) is missing")
            disk.put(path, bytes)
        }
        let intact = try recover(disk)
        #expect(intact.loss == nil && intact.lostTail == nil && intact.notes.isEmpty)
    }

    @Test(arguments: [false, true]) func `a missing newest segment is named`(losesPower: Bool) throws {
        let disk = try Self.makeLog(losesPower: losesPower)
        let path = try #require(disk.paths(ending: ".log").last)
        disk.delete(path)
        for _ in 0..<2 {
            let loss = try #require(try openLog(disk).recovered.loss)
            #expect(loss.isCertain && loss.reason == "the log segment \(path) is missing")
        }
        do {
            var wal = try openLog(disk)
            try wal.sync()
        }
        #expect(try recover(disk).loss == nil, "the first write ends the report")
    }

    @Test func `an older copy of the newest segment is a certain loss`() throws {
        let disk = try Self.makeLog(losesPower: false)
        let path = try #require(disk.paths(ending: ".log").last)
        let copy = try #require(disk.contents(path))
        do { _ = try openLog(disk) }
        disk.put(path, copy)
        #expect(try recover(disk).loss?.isCertain == true)
    }

    @Test func `a lost tail is remembered across restarts, until the log passes it`() throws {
        let disk = try makeDisk()
        let path = directory + "/0000000000000001.log"
        do {
            var wal = try openLog(disk)
            try wal.append(entries: entries(1...2))
            try wal.sync()
        }
        let torn = disk.fork()
        var bytes = try #require(torn.contents(path))
        bytes.replaceSubrange(1024..<1536, with: repeatElement(0, count: 512))
        torn.put(path, bytes)
        for number in 1...2 {
            var wal = try openLog(torn)
            #expect(wal.recovered.loss == nil)
            #expect(wal.recovered.lostTail == LogPosition(index: index(2), term: Term(1)))
            try wal.append(entries: [entry(number)])
            try wal.sync()
        }
        #expect(try recover(torn).lostTail == nil)
    }

    @Test func `a log without extents opens, and gains them`() throws {
        let disk = try Self.makeLog(losesPower: false)
        let path = try #require(disk.paths(ending: ".log").last)
        let bytes = try #require(disk.contents(path))
        disk.put(path, bytes.dropLast(1024) + repeatElement(0, count: 1024))
        disk.delete(Self.extent)
        let found = try openLog(disk).recovered
        #expect(found.loss == nil && found.lostTail == nil && found.log.last == Self.last)
        disk.delete(try #require(disk.paths(ending: ".log").last))
        #expect(try recover(disk).loss?.isCertain == true)
    }
}
