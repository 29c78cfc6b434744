import Platform
import Primitives
import Testing

@testable import Backups
@testable import Storage
@testable import Store

@Suite struct EndedHistoriesTests {
    private static let day: Int64 = 86_400_000
    private let now: WallTime = WallTime(milliseconds: 1_800_000_000_000)
    private let directory: TemporaryDirectory

    /// The cluster has the history 1, and was restored from 2. Its catalogue has `live` and `failing`.
    init() throws {
        directory = try TemporaryDirectory()
        try add(1, to: "", daysAgo: 0)
        try add(2, to: "", daysAgo: 31)
        try add(3, to: "ns-deleted", daysAgo: 31)
        try add(4, to: "ns-recent", daysAgo: 29)
        try add(5, to: "ns-live", daysAgo: 31)
        try add(6, to: "ns-live", daysAgo: 0)
        try add(7, to: "ns-failing", daysAgo: 50)
        try add(8, to: "ns-failing", daysAgo: 40)
        try add(9, to: "sites", daysAgo: 40)
    }

    private func add(_ tag: UInt64, to path: String, daysAgo days: Int64) throws {
        let time: WallTime = WallTime(milliseconds: now.milliseconds - days * Self.day)
        let destination: BackupDirectory = try BackupDirectory("\(directory.path)/\(path)")
        let full: BackupFileName = BackupFileName(time: time, tag: tag, .full(index: 2, term: 1), node: "n1")
        for name in [full.text, "\(HistoryID(tag)).n1.manifest", "\(HistoryID(tag)).n1.marker"] {
            try destination.write(name, bytes: [1])
        }
    }

    private func pass(after earlier: EndedHistories.Found = [:], spanDays: Int64 = 1) throws
        -> (found: EndedHistories.Found, deleted: Int)
    {
        try EndedHistories(
            in: try BackupTarget(directory.path) { _ in nil }, own: HistoryID(1), ancestors: [HistoryID(2)],
            stores: ["live", "failing"], span: spanDays * Self.day, at: now
        ).run(agreeingWith: earlier)
    }

    @Test func `the second pass deletes the histories that have ended long ago`() throws {
        let first = try pass()
        #expect(first.deleted == 0 && first.found.keys.map(\.tag).sorted() == [2, 3, 5])
        #expect(try pass(after: first.found).deleted == 9)
        #expect(try Files.list("\(directory.path)/ns-deleted") == [])
        #expect(try pass().found.isEmpty)
    }

    @Test func `a history stays if its files have changed between the passes`() throws {
        let first = try pass()
        try add(3, to: "ns-deleted", daysAgo: 35)
        #expect(try pass(after: first.found).deleted == 6)
    }

    @Test func `a long retention or an unrelated cluster keeps everything`() throws {
        #expect(try pass(spanDays: 16).found.isEmpty)
        let first = try pass()
        try add(10, to: "", daysAgo: 90)
        #expect(try pass(after: first.found).deleted == 0)
    }

    @Test func `nothing expires while a namespace waits for hosts`() throws {
        let target: BackupTarget = try BackupTarget(directory.path) { _ in nil }
        var root: Keyspace = Keyspace()
        root.setHistory(HistoryStamp(origin: nil, id: HistoryID(1), since: .zero))
        #expect(EndedHistories(in: target, of: root, span: 0, at: now) != nil)
        root.set(Namespace { ($0.name, $0.restored.deferredBytes) = ("large", 1) })
        #expect(EndedHistories(in: target, of: root, span: 0, at: now) == nil)
    }
}
