import Consensus
import Platform
import Primitives
import Testing

@testable import Backups
@testable import NodeSettings
@testable import ReplicaRuntime
@testable import Storage
@testable import Store

@Suite struct IncrementalBackupTests {
    private let directory: TemporaryDirectory
    private let ours = TestLog(label: "ours", writer: 1)

    init() throws { directory = try TemporaryDirectory() }

    private func store(_ bytes: [UInt8], as name: BackupFileName) throws {
        try Files.open("\(directory.path)/\(name.text)", .createOrUpdate).write(bytes, at: 0)
    }

    @discardableResult
    private func write(_ history: TestLog, _ range: ClosedRange<UInt64>, base: UInt64 = 2) throws
        -> BackupFileName
    {
        let name = history.name(
            .changes(first: range.lowerBound, last: range.upperBound), at: range.upperBound)
        try store(try history.file(range, base: base).encodeInItsFormat(), as: name)
        return name
    }

    /// Replays from the backup at `base`: "valid" if that gives the history's own state, else the error.
    private func replay(
        _ history: TestLog, from base: UInt64 = 2, to last: UInt64, at time: WallTime? = nil,
        isRenamed: Bool = false, assumesIdle: Bool = false
    ) throws -> String {
        var keyspace = history.state(base)
        let files = try AdjacentFiles(
            after: try encodeBackup(keyspace).header, of: history.identity,
            named: isRenamed ? nil : history.name(.full(index: base, term: history.term), at: base),
            in: directory.path)
        do {
            _ = try files.replay(
                on: &keyspace, to: .time(time ?? history.time(last)), assumesIdle: assumesIdle)
        } catch { return error.message }
        return keyspace.digest == history.state(last).digest ? "valid" : "mixed"
    }

    @Test(arguments: [nil, 1] as [UInt64?])
    func `an incremental file round-trips, and corruption or truncation is detected`(writer: UInt64?) throws {
        let file = try TestLog(label: "a", writer: writer, identity: HistoryID(.max)).file(5...6)
        let bytes = file.encodeInItsFormat()
        let read = try IncrementalFile(decoding: bytes)
        #expect(read.header == file.header && read.entries == file.entries)
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 4
            #expect(throws: ByteReaderError.self) { _ = try IncrementalFile(decoding: damaged) }
            #expect(throws: ByteReaderError.self) {
                _ = try IncrementalFile(decoding: Array(bytes[..<index]))
            }
        }
    }

    @Test(arguments: [false, true])
    func `files of another history with the same indexes are never applied`(isRenamed: Bool) throws {
        let other = TestLog(label: "other", writer: 2, start: -1)
        try write(other, 3...9)
        try write(ours, 3...4)
        try write(ours, 5...6)
        try write(other, 7...12)
        #expect(try replay(ours, to: 5, isRenamed: isRenamed) == "valid")
        #expect(try replay(other, to: 11, isRenamed: isRenamed) == "valid")
        #expect(try replay(ours, to: 8, isRenamed: isRenamed).contains("2 incremental files"))
    }

    @Test func `assuming an idle store accepts an early end, but no gap`() throws {
        try write(ours, 3...4)
        #expect(try replay(ours, to: 4, at: ours.time(9)).contains("add --assume-idle"))
        #expect(try replay(ours, to: 4, at: ours.time(9), assumesIdle: true) == "valid")
        try write(ours, 7...8)
        #expect(try replay(ours, to: 4, at: ours.time(9), assumesIdle: true).contains("entry 5 is missing"))
    }

    @Test func `a manual backup taken at a file boundary is matched to its history`() throws {
        try write(ours, 3...4)
        try write(ours, 5...8)
        #expect(try replay(ours, from: 4, to: 7, isRenamed: true) == "valid")
    }

    @Test func `a manual backup is matched to its history by its last change`() throws {
        try write(TestLog(label: "other", writer: 2, start: -1), 3...9)
        try write(ours, 3...6)
        try write(ours, 7...9)
        #expect(try replay(ours, from: 4, to: 8, isRenamed: true) == "valid")
    }

    @Test func `incremental files from different nodes of one history can be combined`() throws {
        let first = TestLog(label: "ours", writer: 1, identity: HistoryID(9))
        try write(first, 3...4)
        try write(TestLog(label: "ours", writer: 2, identity: HistoryID(9), node: "n2"), 4...8)
        try write(TestLog(label: "other", writer: 3, identity: HistoryID(8), start: -1), 3...8)
        #expect(try replay(first, to: 7, isRenamed: true) == "valid")
        // The backup was written before the history had an ID.
        #expect(try replay(ours, to: 7) == "valid")
    }

    @Test func `a copied data directory that diverged is detected`() throws {
        try write(ours, 3...4)
        try write(TestLog(label: "fork", writer: 1, start: 10), 5...6)
        #expect(try replay(ours, to: 4) == "valid")
        #expect(try replay(ours, to: 16).contains("different histories"))
    }

    @Test func `a missing or damaged file is named, and is not skipped`() throws {
        try write(ours, 3...4)
        try write(ours, 7...8)
        #expect(try replay(ours, to: 8).contains("the file with entry 5 is missing"))
        let name = try write(ours, 5...6)
        try Files.open("\(directory.path)/\(name.text)", .update).write([0xff], at: 90)
        #expect(try replay(ours, to: 8).contains("\(name.text) is damaged"))
        #expect(try replay(ours, to: 4) == "valid")
    }

    @Test func `files of earlier releases are applied, unless they contradict each other`() throws {
        let old = TestLog(label: "old")
        try write(old, 3...4)
        try write(old, 5...8)
        #expect(try replay(old, to: 7) == "valid")
        #expect(try replay(TestLog(label: "old", writer: 1), to: 7).contains("its incremental files end at"))
        try write(TestLog(label: "restored", term: 2, start: 20), 6...12)
        #expect(try replay(old, to: 7) == "valid")
        #expect(try replay(old, to: 30).contains("different histories"))
    }

    @Test func `files that an earlier release wrote after a restore are excluded`() throws {
        let (old, restored) = (TestLog(label: "old"), TestLog(label: "restored", term: 2, start: 20))
        try write(old, 3...4)
        var state = restored.state(4)
        state.advanceCounters { $0 + Keyspace.countersBetweenHistories }
        try store(try encodeBackup(state).bytes, as: restored.name(.full(index: 4, term: 2), at: 4))
        try write(restored, 5...8)
        #expect(try replay(old, to: 27).contains("belong to another history"))
    }
}
