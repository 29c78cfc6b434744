import Consensus
import Platform
import Primitives
import Testing

@testable import Backups
@testable import Storage
@testable import Store

/// A location in which `shop` exists from second 10 to 20 with two shards, and from 30 to 40 without.
@Suite struct NamespacePlanTests {
    private let directory: TemporaryDirectory
    private let root: TestLog = TestLog(label: "root", writer: 1, identity: HistoryID(1))
    private var catalogue: Keyspace = Keyspace()
    private var firstBackup: String = ""

    init() throws {
        directory = try TemporaryDirectory()
        let member: ClusterMember = ClusterMember(id: NodeID(1), name: "n1", url: "http://n1:1")
        _ = apply(BootstrapMembers { $0.members = [member] }, at: 1)
        firstBackup = try backUpCatalogue(at: 1)
        try create(shards: 2, at: 10)
        try log(DeleteNamespace { $0.name = "shop" }, at: 20)
        for record in catalogue.deletedLocks() {
            try log(ReportDeletedLocks(LockDelay(), hasData: true, for: record, from: member.id), at: 20)
        }
        try create(shards: 1, at: 30)
        try log(DeleteNamespace { $0.name = "shop" }, at: 40)
        _ = try backUpCatalogue(at: 41)
    }

    private func store(_ bytes: [UInt8], as name: BackupFileName, in subdirectory: String = ".") throws {
        try BackupDirectory("\(directory.path)/\(subdirectory)").write(name.text, bytes: bytes)
    }

    private func backUpCatalogue(at second: UInt64) throws -> String {
        let name: BackupFileName = root.name(
            .full(index: catalogue.appliedIndex.rawValue, term: 1), at: second)
        try store(try encodeBackup(catalogue).bytes, as: name)
        return name.text
    }

    private mutating func apply(_ action: some Action, at second: UInt64) -> Entry {
        let index: LogIndex = catalogue.appliedIndex.next
        let command: Command = Command(
            requestID: RequestID(high: 1, low: index.rawValue), time: root.time(second),
            operation: .act(action))
        let entry: Entry = Entry(index: index, term: Term(1), kind: .command, payload: command.encode())
        catalogue.replay(entry)
        return entry
    }

    private mutating func log(_ action: some Action, at second: UInt64) throws {
        let entry: Entry = apply(action, at: second)
        let origin: IncrementalFile.Origin = .init(
            writer: 1, history: root.identity, base: .empty, previous: .init(term: Term(1), fingerprint: nil))
        let file: IncrementalFile = IncrementalFile(
            header: .init(cluster: root.cluster, until: root.time(second), origin: origin), entries: [entry])
        let index: UInt64 = entry.index.rawValue
        try store(file.encode(), as: root.name(.changes(first: index, last: index), at: second))
    }

    /// Each shard gets one key per second, for eight seconds.
    private mutating func create(shards: Int, at second: UInt64) throws {
        let sharding: Sharding = Sharding { $0.count = shards }
        try log(PutNamespace { ($0.name, $0.sharding) = ("shop", sharding) }, at: second)
        for entry in catalogue.shards(of: "shop") {
            try log(
                SettleNamespace {
                    ($0.name, $0.group, $0.version) = (entry.name, entry.group, entry.version)
                },
                at: second)
            let own: TestLog = TestLog(
                label: entry.name, writer: 100 + entry.group.rawValue,
                identity: HistoryID(entry.group.rawValue),
                start: Int64(second), cluster: Namespace.clusterID(of: entry.group, in: root.cluster))
            let full: [UInt8] = try encodeBackup(own.state(2), cluster: own.cluster).bytes
            try store(full, as: own.name(.full(index: 2, term: 1), at: 2), in: "ns-\(entry.name)")
            let changes: BackupFileName = own.name(.changes(first: 3, last: 8), at: 8)
            try store(try own.file(3...8).encodeInItsFormat(), as: changes, in: "ns-\(entry.name)")
        }
    }

    /// Returns each store's name and number of keys, or the kind of the error.
    private func restore(_ name: String, at second: UInt64? = nil) throws -> [String] {
        let repository: BackupRepository = try BackupRepository(directory.path) { _ in nil }
        let time: RestoreTime = second.map { .time(root.time($0)) } ?? .latest
        do {
            return try repository.plan(namespace: name, at: time).stores.map { store in
                "\(store.name)=\(try repository.load(store, at: time) { _ in true }.keyspace.count)"
            }
        } catch let error as BackupReadError { return ["\(error.kind)"] }
    }

    @Test func `the catalogue of the time selects the groups`() throws {
        #expect(try restore("shop", at: 15) == ["shop.0=5", "shop.1=5"])
        #expect(try restore("shop.1", at: 16) == ["shop.1=6"])
        #expect(try restore("shop", at: 34) == ["shop=4"])
        #expect(try restore("shop", at: 25) == ["outsideSpan"])
        #expect(try restore("shop", at: 39) == ["outsideSpan"])
        #expect(try restore("other") == ["notFound"])
    }

    @Test func `the latest state of a deleted namespace is its last`() throws {
        #expect(try restore("shop") == ["shop=8"])
        #expect(try restore("shop.0") == ["shop.0=8"])
    }

    @Test mutating func `an unfinished restore does not hide the earlier backups`() throws {
        let request = RestoreJob(restoring: "shop", from: [("shop", .zero, 0)], settings: nil)
        try log(BeginRestore { $0.job = request }, at: 42)
        let job = try #require(catalogue.restoreJob(of: "shop"))
        var loaded = AdvanceRestore(job, .loaded)
        loaded.group = job.shards[0].entry.group
        try log(loaded, at: 43)
        try log(AdvanceRestore(job, .install), at: 44)
        #expect(catalogue.namespace("shop")?.isRestoring == true)
        #expect(try restore("shop") == ["shop=8"])
    }

    @Test func `a store that has outlived its catalogue entry has no settings`() throws {
        let repository: BackupRepository = try BackupRepository(directory.path) { _ in nil }
        #expect(try repository.plan(namespace: "shop", at: .latest).settings?.createdAt == root.time(30))
        try Files.remove("\(directory.path)/\(firstBackup)")
        #expect(try repository.plan(namespace: "shop", at: .latest).settings == nil)
        #expect(try restore("shop") == ["shop=8"])
    }
}
