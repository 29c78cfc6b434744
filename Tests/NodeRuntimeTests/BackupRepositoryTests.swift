import Glibc
import Platform
import Primitives
import Store
import Testing

@testable import Backups
@testable import Storage

@Suite struct BackupRepositoryTests {
    private let directory: TemporaryDirectory
    private let ours: TestLog = TestLog(label: "ours", writer: 1, identity: HistoryID(9))

    init() throws { directory = try TemporaryDirectory() }

    private func store(_ bytes: [UInt8], as name: BackupFileName) throws -> String {
        let path: String = "\(directory.path)/\(name.text)"
        try Files.open(path, .createOrUpdate).write(bytes, at: 0)
        return path
    }

    @discardableResult
    private func full(_ log: TestLog, _ index: UInt64) throws -> String {
        let name: BackupFileName = log.name(.full(index: index, term: log.term), at: index)
        return try store(try encodeBackup(log.state(index)).bytes, as: name)
    }

    @discardableResult
    private func changes(_ log: TestLog, _ range: ClosedRange<UInt64>, isTail: Bool = false) throws -> String
    {
        let (first, last) = (range.lowerBound, range.upperBound)
        let content: BackupFileName.Content =
            isTail ? .tail(first: first, last: last) : .changes(first: first, last: last)
        return try store(try log.file(range).encodeInItsFormat(), as: log.name(content, at: last))
    }

    private func mark(_ log: TestLog, _ index: UInt64, until: UInt64) throws {
        let history: HistoryID = try #require(log.identity)
        let claim: BackupMarker.Claim = .init(
            history: history, index: LogIndex(index), until: log.time(until))
        try BackupMarker(history: history, claims: [claim])
            .write(to: try BackupDirectory(directory.path), node: log.node, isFinal: false)
    }

    private func damage(_ path: String, at offset: Int64? = nil) throws {
        let file: Descriptor = try Files.open(path, .update)
        let position: Int64 = try offset ?? (try file.size() - 6)
        try file.write(try file.read(at: position, count: 1).map { ~$0 }, at: position)
    }

    private func repository() throws -> BackupRepository {
        try BackupRepository(directory.path) { _ in nil }
    }

    /// Restores to the time of the entry `second`, or else to the latest state.
    private func load(at second: UInt64? = nil, from given: BackupRepository? = nil) throws -> LoadedBackup {
        let time: RestoreTime = second.map { .time(ours.time($0)) } ?? .latest
        let repository: BackupRepository = try given ?? repository()
        let plan: NamespacePlan = try repository.plan(namespace: "default", at: time)
        return try repository.load(plan.stores[0], at: time) { _ in true }
    }

    private func expect(_ log: TestLog, _ index: UInt64, at second: UInt64? = nil, line: Int = #line) throws {
        #expect(try load(at: second).keyspace.digest == log.state(index).digest, "line \(line)")
    }

    private func failure(at second: UInt64? = nil) -> BackupReadError? {
        do { _ = try load(at: second) } catch { return error as? BackupReadError }
        return nil
    }

    @Test func `every time in the span is restored from the files of several nodes`() throws {
        let other: TestLog = TestLog(label: "ours", writer: 2, identity: ours.identity, node: "n2")
        try full(ours, 2)
        try changes(ours, 3...5)
        try changes(other, 4...8)
        try full(other, 7)
        try changes(ours, 9...10)
        for second in UInt64(2)...10 { try expect(ours, second, at: second) }
        try expect(ours, 10)
        #expect(failure(at: 1)?.kind == .outsideSpan)
        #expect(failure(at: 11)?.kind == .outsideSpan)
    }

    @Test func `a shorter copy does not make up for a damaged file`() throws {
        let other: TestLog = TestLog(label: "ours", writer: 2, identity: ours.identity, node: "n2")
        try full(ours, 2)
        try damage(try changes(ours, 3...6))
        try changes(other, 3...4)
        try changes(ours, 7...9)
        #expect(failure()?.kind == .damaged)
        try expect(ours, 3, at: 3)
        try changes(other, 5...6)
        try expect(ours, 9)
    }

    @Test func `a file that can't be examined has no size, and such a marker may hide writes`() throws {
        try full(ours, 2)
        try changes(ours, 3...4)
        let name: String = "\(HistoryID(9)).n2.marker"
        #expect(symlink(name, "\(directory.path)/\(name)") == 0)
        let source: DirectorySource = DirectorySource(directory.path)
        #expect(try source.listing(of: "")?.files[name] == BackupListing.unknownSize)
        #expect(try source.listing(of: "", prefix: "0", after: nil)?.files.count == 1)
        #expect(try source.listing(of: "", prefix: "0", after: name)?.files.isEmpty == true)
        #expect(failure()?.kind == .unreadable)
        try expect(ours, 4, at: 4)
        try mark(ours, 4, until: 9)
        try expect(ours, 4)
    }

    @Test func `a damaged marker does not hide that the last file is missing`() throws {
        try full(ours, 2)
        try changes(ours, 3...4)
        let header = try load().header
        try mark(ours, 6, until: 60)
        try damage("\(directory.path)/\(BackupMarker.name(of: HistoryID(9), node: ours.node))")
        #expect(failure()?.message.contains("later writes may be missing") == true)
        try expect(ours, 4, at: 4)

        var state = ours.state(2)
        let adjacent = try AdjacentFiles(after: header, of: ours.identity, named: nil, in: directory.path)
        let error = #expect(throws: BackupReadError.self) {
            _ = try adjacent.replay(on: &state, to: .latest, assumesIdle: false)
        }
        #expect(error?.message.contains("later writes may be missing") == true)

        try mark(TestLog(label: "ours", writer: 2, identity: ours.identity, node: "n2"), 4, until: 9)
        try expect(ours, 4)
    }

    @Test func `a marker extends the span of an idle store, unless files are missing`() throws {
        try full(ours, 2)
        let last: String = try changes(ours, 3...5)
        try mark(ours, 5, until: 60)
        try expect(ours, 5, at: 60)
        #expect(failure(at: 61)?.kind == .outsideSpan)
        try Files.remove(last)
        #expect(failure(at: 60)?.kind == .damaged)
    }

    @Test func `the latest state is refused if a marker shows that the last file is missing`() throws {
        try full(ours, 2)
        try changes(ours, 3...4)
        let store: StorePlan = try repository().plan(namespace: "default", at: .latest).stores[0]
        try mark(ours, 6, until: 60)
        #expect(failure()?.kind == .damaged)
        #expect(failure()?.message.hasSuffix("--at \(ours.time(4).rfc3339)") == true)
        try expect(ours, 4, at: 4)
        let rest: LoadedBackup = try repository().load(store, at: .latest, assumesIdle: true) { _ in true }
        #expect(rest.keyspace.digest == ours.state(4).digest)
        #expect(rest.summary.warnings.first?.contains("they are missing") == true)

        var state: Keyspace = ours.state(4)
        let adjacent: AdjacentFiles = try AdjacentFiles(
            after: rest.header, of: ours.identity, named: nil, in: directory.path)
        let error = #expect(throws: BackupReadError.self) {
            _ = try adjacent.replay(on: &state, to: .latest, assumesIdle: false)
        }
        #expect(error?.message.contains("entry 5 is missing") == true)
    }

    @Test func `a file that was written between the listing and its marker is not missing`() throws {
        try full(ours, 2)
        try mark(ours, 2, until: 2)
        let files: BackupFiles = BackupFiles(try BackupTarget(directory.path) { _ in nil }, identities: [])
        let listing: BackupListing = try #require(try files.listing(of: ""))
        try changes(ours, 3...4)
        try mark(ours, 4, until: 4)
        var contents: DirectoryContents = DirectoryContents()
        try contents.add(listing, at: "", in: files)
        #expect(contents.files.map(\.name.last) == [2, 4])
    }

    @Test func `a missing file is an error until a later full backup makes it a gap`() throws {
        try full(ours, 2)
        try changes(ours, 3...4)
        try changes(ours, 7...9)
        #expect(failure()?.kind == .damaged)
        #expect(failure()?.message.contains("log entry 5 is missing") == true)
        try expect(ours, 4, at: 4)
        try full(ours, 8)
        try expect(ours, 9)
        #expect(failure(at: 6)?.message.contains("in a gap") == true)
        let spans: [ClosedRange<WallTime>]? = try repository().inventory().stores.first?.spans
        #expect(spans == [ours.time(2)...ours.time(4), ours.time(8)...ours.time(9)])
    }

    @Test(arguments: [nil, 12] as [Int64?])
    func `an older backup or another node's copy replaces a damaged file`(offset: Int64?) throws {
        try full(ours, 2)
        try damage(try changes(ours, 3...6), at: offset)
        try changes(ours, 7...8)
        try damage(try full(ours, 6), at: offset)
        #expect(failure()?.kind == .damaged)
        try changes(TestLog(label: "ours", writer: 2, identity: ours.identity, node: "n2"), 3...6)
        try expect(ours, 8)
        #expect(try load().summary.warnings.count == 2)
    }

    @Test func `a damaged last file is not mistaken for the end`() throws {
        try full(ours, 2)
        try changes(ours, 3...4)
        try damage(try changes(ours, 5...6))
        #expect(failure()?.kind == .damaged)
        try expect(ours, 4, at: 4)
    }

    @Test func `the latest state includes a tail`() throws {
        try full(ours, 2)
        try changes(ours, 3...4, isTail: true)
        try expect(ours, 4)
    }

    @Test func `the history of that time is chosen`() throws {
        let restored: TestLog = TestLog(label: "restored", writer: 2, identity: HistoryID(3), start: 100)
        for log in [ours, restored] {
            try full(log, 2)
            try changes(log, 3...6)
        }
        try expect(ours, 5, at: 5)
        try expect(restored, 4, at: 104)
        try expect(restored, 6)
        #expect(failure(at: 50)?.kind == .outsideSpan)
        #expect(try repository().inventory().stores.map(\.state) == [.replaced, .current])
    }

    @Test func `clusters that write at the same time need a choice`() throws {
        for log in [ours, TestLog(label: "other", writer: 2, identity: HistoryID(3), start: 1)] {
            try full(log, 2)
            try changes(log, 3...6)
        }
        #expect(failure()?.message.contains("--history") == true)
        let (named, own) = (try repository(), try repository())
        named.choice.required = [HistoryID(9)]
        own.choice.preferred = [HistoryID(9)]
        #expect(try load(from: named).keyspace.digest == ours.state(6).digest)
        #expect(try load(from: own).keyspace.digest == ours.state(6).digest)
        let error = #expect(throws: BackupReadError.self) { _ = try repository().verify { _ in } }
        #expect(error == failure())
        var verified: [HistoryID?] = []
        _ = try named.verify { verified.append($0.store.history) }
        #expect(verified == [HistoryID(9)])
    }

    @Test(arguments: [(true, false, true), (true, true, false), (false, false, false)])
    func `a later history is the latest only if it continues one that has not seen it`(
        isRestored: Bool, wasSeen: Bool, isChosen: Bool
    ) throws {
        let later = TestLog(label: "later", writer: 2, identity: HistoryID(3), start: 100)
        for log in [ours, later] {
            try full(log, 2)
            var manifest = BackupManifest()
            manifest.node = log.node
            manifest.history = try #require(log.identity)
            manifest.cluster = log.cluster
            manifest.store.lineage.id = manifest.history
            if log.label == later.label, isRestored { manifest.store.lineage.ancestors = [HistoryID(9)] }
            if log.label == ours.label, wasSeen { manifest.seenHistories = [HistoryID(3)] }
            try manifest.write(to: try BackupDirectory(directory.path))
        }
        if isChosen {
            try expect(later, 2)
        } else {
            #expect(failure()?.message.contains("--history") == true)
        }
    }

    @Test func `verification finds a full backup that differs from the replayed state`() throws {
        try full(ours, 2)
        try changes(ours, 3...6)
        try full(ours, 4)
        try full(TestLog(label: "diverged", writer: 1, identity: ours.identity), 6)
        var results: [VerifiedHistory] = []
        _ = try repository().verify { results.append($0) }
        #expect(results.map(\.comparisons) == [1])
        #expect(results.first?.problems.map { $0.contains("6-1.n1.parley differs") } == [true])
    }

    @Test func `a backup from before the history ID is continued`() throws {
        try full(TestLog(label: "ours", writer: 1), 2)
        try changes(ours, 3...6)
        try expect(ours, 6)
    }

    @Test func `the nodes of a cluster without a history ID are no rivals`() throws {
        for (writer, last) in [(1, 8), (2, 6)] as [(UInt64, UInt64)] {
            let log: TestLog = TestLog(label: "ours", writer: writer, node: "n\(writer)")
            try full(log, 1 + writer)
            try changes(log, 3...last)
        }
        try expect(ours, 8)
    }

    @Test func `files without tags are split at a restore`() throws {
        let (old, restored) = (TestLog(label: "old"), TestLog(label: "restored", start: 100))
        try full(old, 4)
        try changes(old, 5...9)
        try full(restored, 2)
        try changes(restored, 3...5)
        try expect(old, 7, at: 7)
        try expect(restored, 5)
    }

    @Test func `progress can cancel a load`() throws {
        try full(ours, 2)
        let repository: BackupRepository = try repository()
        let store: StorePlan = try repository.plan(namespace: "default", at: .latest).stores[0]
        let error = #expect(throws: BackupReadError.self) {
            _ = try repository.load(store, at: .latest) { _ in false }
        }
        #expect(error?.kind == .cancelled)
    }

    @Test func `a damaged marker is rejected`() throws {
        let claim: BackupMarker.Claim = .init(
            history: HistoryID(.max), index: LogIndex(4), until: ours.time(9))
        let marker: BackupMarker = BackupMarker(history: HistoryID(2), claims: [claim])
        let bytes: [UInt8] = marker.encode()
        #expect(try BackupMarker(decoding: bytes) == marker)
        for index in bytes.indices {
            var damaged: [UInt8] = bytes
            damaged[index] ^= 4
            #expect(throws: ByteReaderError.self) { _ = try BackupMarker(decoding: damaged) }
        }
    }
}
