import Platform
import Primitives
import Testing

@testable import Backups
@testable import Storage
@testable import Store

@Suite struct RecentBackupsTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    /// Backs up a group of `shop` that was active a moment ago.
    private func backUp(group: UInt64, hasServed: Bool, isClosed: Bool, parent: UInt64? = nil, age: Int64 = 0)
        throws
    {
        var log = TestLog(label: "shop", writer: group, identity: HistoryID(group), cluster: ClusterID(group))
        log.start = (Clock.wallTime().milliseconds - log.time(10).milliseconds) / 1_000 + Int64(group)
        let destination = try BackupDirectory("\(directory.path)/ns-shop")
        try destination.write(
            log.name(.full(index: 2, term: 1), at: 2).text,
            bytes: try encodeBackup(log.state(2), cluster: log.cluster).bytes)
        var entry = Namespace { ($0.name, $0.group, $0.isRestoring) = ("shop", GroupID(group), !hasServed) }
        entry.createdAt = WallTime(milliseconds: log.time(1).milliseconds - age)
        let manifest = BackupManifest {
            ($0.node, $0.history, $0.cluster) = (log.node, HistoryID(group), log.cluster)
            $0.parent = parent.map { HistoryID($0) }
            $0.store = StoreDescription(entry, among: [entry], in: ClusterLineage { $0.id = HistoryID(1) })
        }
        try manifest.write(to: destination)
        guard isClosed else { return }
        let claim = BackupMarker.Claim(history: HistoryID(group), index: LogIndex(2), until: log.time(2))
        try BackupMarker(history: HistoryID(group), claims: [claim])
            .write(to: destination, node: log.node, isFinal: true)
    }

    private func plannedHistories() throws -> [HistoryID?]? {
        try RecentBackups(namespace: "shop", at: .latest, isDeleted: true)
            .tryPlan(in: try BackupRepository(directory.path) { _ in nil })?.stores.map(\.history)
    }

    @Test func `a plan names the deleted namespace only if its name was created again`() throws {
        func choices(requiring histories: [HistoryID] = []) throws -> String? {
            let repository = try BackupRepository(directory.path) { _ in nil }
            repository.choice.required = histories
            return try repository.plan(namespace: "shop", at: .latest).ambiguity
        }
        try backUp(group: 2, hasServed: true, isClosed: true)
        #expect(try choices() == nil)
        try backUp(group: 3, hasServed: true, isClosed: true, parent: 2)
        #expect(try choices() == nil)
        try backUp(group: 4, hasServed: true, isClosed: true)
        #expect(try choices()?.contains("--history \(HistoryID(3))") == true)
        try backUp(group: 5, hasServed: true, isClosed: true, parent: 4)
        #expect(try choices()?.contains("--history \(HistoryID(3))") == true)
        try backUp(group: 6, hasServed: true, isClosed: false, parent: 3)
        #expect(try choices() == nil)
        #expect(try choices(requiring: [HistoryID(4)]) == nil)
    }

    @Test func `a reused name needs a choice until it has long been in use`() throws {
        try backUp(group: 2, hasServed: true, isClosed: true)
        try backUp(group: 3, hasServed: true, isClosed: true)
        #expect(throws: BackupReadError.self) { try plannedHistories() }
        try backUp(group: 3, hasServed: true, isClosed: true, age: 8 * 86_400_000)
        #expect(try plannedHistories() == [HistoryID(3)])
    }

    @Test func `a namespace that is deleted just after its restore is not taken from the earlier history`()
        throws
    {
        try backUp(group: 2, hasServed: true, isClosed: true)
        #expect(try plannedHistories() == [HistoryID(2)])
        try backUp(group: 3, hasServed: false, isClosed: false, parent: 2)
        #expect(try plannedHistories() == nil)
        try backUp(group: 3, hasServed: true, isClosed: true, parent: 2)
        #expect(try plannedHistories() == [HistoryID(3)])
    }
}
