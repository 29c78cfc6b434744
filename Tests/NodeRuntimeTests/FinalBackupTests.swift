import Consensus
import Platform
import Primitives
import Replication
import Security
import Testing
import WAL

@testable import Backups
@testable import NodeSettings
@testable import Storage
@testable import Store

private let cluster: ClusterID = ClusterID(7)

private func time(_ index: UInt64) -> WallTime {
    WallTime(milliseconds: 1_800_000_000_000 + Int64(index) * 1_000)
}

/// Each entry adds one key.
private func entries(_ range: ClosedRange<UInt64>, term: UInt64 = 1) -> [Entry] {
    range.map { index in
        let command: Command = Command(
            requestID: RequestID(high: term, low: index), time: time(index),
            operation: .put(key: Array("\(index)".utf8), value: [], guard: nil, returnPrevious: false))
        return Entry(index: LogIndex(index), term: Term(term), kind: .command, payload: command.encode())
    }
}

/// An entry of a group's log for one of its shards, or for the group as a carrier.
private func entry(_ index: UInt64, to address: ShardID, _ change: ChangeShard? = nil) throws -> Entry {
    var entry: Entry = entries(index...index)[0]
    var command: Command =
        try change.map {
            Command(requestID: .none, time: time(index), operation: .coordinate(.act(AnyAction($0))))
        } ?? Command(decoding: entry.payload)
    command.address = address
    entry.payload = command.encode()
    return entry
}

@Suite struct FinalBackupTests {
    private let directory: TemporaryDirectory
    private var destination: String { "\(directory.path)/backups" }

    init() throws { directory = try TemporaryDirectory() }

    /// Creates the directory of a replica. If the log does not begin at 1, a checkpoint has the rest.
    private func replica(
        _ node: String, _ log: [Entry], committed: UInt64, key: String? = nil, carrier: Keyspace? = nil
    ) throws -> FinalBackup {
        let identity = DirectoryIdentity(
            cluster: cluster, node: NodeID(1), nodeName: node, group: .first, salt: 9)
        var data = try DataDirectory(disk: PosixDisk(), path: "\(directory.path)/\(node)")
        try data.initialise(as: identity, limits: smallLog)
        var wal = try WriteAheadLog(
            disk: PosixDisk(), directory: data.logDirectory, identity: identity, limits: smallLog)
        let base: LogPosition = LogPosition(index: LogIndex(log[0].index.rawValue - 1), term: Term(1))
        if base.index > .zero {
            var state: Keyspace = Keyspace(level: .first)
            for entry in entries(1...base.index.rawValue) { state.replay(entry) }
            var writer = Store.CheckpointWriter(carrier ?? state, cluster: cluster)
            var file = try CheckpointStore(disk: PosixDisk(), directory: data.checkpointDirectory)
                .write(base, from: .own)
            while let chunk = writer.next() { try file.append(chunk) }
            _ = try file.finish()
            try wal.reset(to: base)
        }
        try wal.append(hardState: HardState(term: Term(9), commit: LogIndex(committed)), entries: log)
        try wal.sync()
        var plan = try ScheduledBackups(to: destination, every: .seconds(60), count: 3) { _ in nil }
        if let key { plan.recipients = [try AgeRecipient(key)] }
        var backup: FinalBackup = FinalBackup(
            directory: data.path, cluster: cluster, node: node, logLimits: smallLog, plan: plan,
            source: BackupSource(namespace: carrier == nil ? "shop" : "shop@9", history: HistoryID(5)))
        backup.carrier = CarrierSettings(location: plan, rootCluster: ClusterID(1), journalBytes: 1 << 20)
        return backup
    }

    private func files(in subdirectory: String = "") throws -> [BackupFileName] {
        try Files.list("\(destination)/\(subdirectory)").compactMap { BackupFileName($0) }.sorted {
            $0.last < $1.last
        }
    }

    /// Restores the oldest full backup, to the time of the entry `index`.
    private func restore(to index: UInt64?, assumesIdle: Bool = true) throws -> BackupSummary {
        let path: String = "\(destination)/\(try files().filter(\.isFull)[0].text)"
        var backup: LoadedBackup = try loadBackup(path) { _, _, _ in }
        let point: RestorePoint? = index.map { RestorePoint(time: .time(time($0)), assumesIdle: assumesIdle) }
        try backup.move(to: point, from: path, changes: nil, completeUntil: nil)
        return backup.summary
    }

    @Test func `a replica without a checkpoint or an earlier backup gets one full backup`() throws {
        let backup: FinalBackup = try replica("n1", entries(1...5), committed: 5)
        try backup.run()
        try backup.run()
        #expect(try files().map(\.content) == [.full(index: 5, term: 1)])
        #expect(try restore(to: nil).keys == 5)
        #expect(try restore(to: nil).warnings.isEmpty)
        #expect(BackupSource.read(from: backup.directory) == backup.source)
    }

    @Test func `a replica continues the files of its predecessor`() throws {
        try replica("n1", entries(3...5), committed: 5).run()
        try replica("n2", entries(5...9), committed: 9).run()
        #expect(try files().map(\.first) == [0, 3, 6])
        #expect(try restore(to: 7, assumesIdle: false).keys == 7)
    }

    @Test func `a new recipient gets a full backup, the changes and the tail`() throws {
        try replica("n1", entries(3...5), committed: 5).run()
        try replica("n2", entries(5...9), committed: 7, key: AgeTestKeys.firstPublic).run()
        let written: [BackupFileName] = try files().filter { $0.node == "n2" }
        #expect(
            written.map(\.content) == [
                .full(index: 4, term: 1), .changes(first: 5, last: 7), .tail(first: 8, last: 9),
            ])
        for name in written {
            let bytes: [UInt8] = try Files.open("\(destination)/\(name.text)", .read).read(
                at: 0, count: 1 << 20)
            #expect(try !AgeTestKeys.decrypt(bytes).isEmpty)
        }
    }

    @Test func `a restore says what it leaves out or assumes`() throws {
        try replica("n1", entries(3...5), committed: 5).run()
        #expect(try restore(to: nil).warnings.map { $0.contains("3-5.n1.changes") } == [true])
        #expect(try restore(to: 99).warnings.map { $0.contains(time(5).rfc3339) } == [true])
        #expect(try restore(to: 1).warnings.map { $0.contains("only keys") } == [true])
        #expect(try restore(to: 4).warnings.isEmpty)
    }

    @Test func `a later full backup disproves that the store was idle`() throws {
        try replica("n1", entries(1...2), committed: 2).run()
        try replica("n2", entries(7...7), committed: 6).run()
        try Files.remove("\(destination)/\(try files()[2].text)")
        let error: StartError? = #expect(throws: StartError.self) { try restore(to: 99) }
        #expect(error?.message.contains("6-1.n2.parley has changes") == true)
    }

    @Test func `of the entries beyond the commit index, those of the latest leader are restored`() throws {
        try replica("n1", entries(1...9), committed: 3).run()
        #expect(try restore(to: 99).keys == 9)
        #expect(try restore(to: 6).keys == 6)
        try replica("n2", entries(1...4) + entries(5...7, term: 2), committed: 3).run()
        #expect(try restore(to: 99).keys == 7)
        try replica("n3", entries(1...4) + entries(5...5, term: 3), committed: 5).run()
        #expect(try restore(to: 99).keys == 5)
    }

    @Test func `a sealed own store's files end at the seal`() throws {
        var seal: ChangeShard = ChangeShard(.seal, of: ShardID(4), epoch: 1)
        seal.isOwn = true
        try replica("n1", entries(3...4), committed: 4).run()
        let log: [Entry] = try entries(3...5) + [entry(6, to: .carrier, seal)] + entries(7...9)
        try replica("n2", log, committed: 8).run()
        #expect(try files().map(\.last) == [2, 4, 6])
        #expect(try restore(to: 99).keys == 5)
    }

    @Test func `each carried shard gets its own entries, although its next group has written later ones`()
        throws
    {
        let (moved, other): (ShardID, ShardID) = (ShardID(12), ShardID(13))
        var carrier: Keyspace = Keyspace()
        carrier.skip(index: LogIndex(1), term: Term(1))
        carrier.shards.own = ShardRecord { $0.phase = .gone }
        for id in [moved, other] {
            var shard: Keyspace = Keyspace()
            for entry in entries(1...2) { shard.replay(entry) }
            shard.setHistory(HistoryStamp(origin: nil, id: HistoryID(id.rawValue), since: LogIndex(1)))
            carrier.shards.set(CarriedShard(ShardRecord { $0.id = id }, shard))
        }
        let log: [Entry] = try [
            entry(3, to: moved), entry(4, to: other), entry(5, to: moved), entry(6, to: moved),
            entry(7, to: .carrier, ChangeShard(.seal, of: moved, epoch: 1)), entry(8, to: moved),
            entry(9, to: other),
        ]
        func backUp(_ node: String, _ log: [Entry], committed: UInt64) throws {
            let noop: Entry = Entry(index: LogIndex(2), term: Term(1), kind: .noop, payload: [])
            let backup: FinalBackup = try replica(node, [noop] + log, committed: committed, carrier: carrier)
            ShardRecords(of: moved, in: backup.directory).create(named: "shop.0")
            try backup.run()
        }
        try backUp("n1", Array(log.prefix(2)), committed: 4)
        let later: BackupFileName = BackupOwner(node: "n2", writer: 1, history: HistoryID(12))
            .name(.changes(first: 6, last: 8), at: time(9))
        try BackupTarget("\(destination)/ns-shop.0") { _ in nil }.open().write(later.text, bytes: [0])
        try backUp("n2", log, committed: 8)

        let names: [BackupFileName] = try files(in: "ns-shop.0")
        try #require(
            names.map(\.content) == [.full(index: 3, term: 1), .changes(first: 4, last: 5), later.content])
        let file: IncrementalFile = try IncrementalFile(
            decoding: Files.open("\(destination)/ns-shop.0/\(names[1].text)", .read).read(
                at: 0, count: 1 << 20))
        #expect(file.header.cluster == Namespace.clusterID(of: moved, in: ClusterID(1)))
        #expect(file.entries.map(\.commandTime) == [time(5), time(6)] && file.header.until < time(7))
        #expect(
            try files(in: "ns-_13").map(\.content) == [.full(index: 3, term: 1), .tail(first: 4, last: 4)])
        #expect(try files().isEmpty)
    }

    @Test func `a restart continues after the last file, and reports a gap`() {
        let owner: BackupOwner = BackupOwner(node: "n1", writer: 1, history: HistoryID(5))
        let other: BackupOwner = BackupOwner(node: "n1", writer: 2, history: HistoryID(6))
        let names: [BackupFileName] = [
            owner.name(.full(index: 4, term: 1), at: time(4)),
            owner.name(.tail(first: 5, last: 8), at: time(8)),
            other.name(.changes(first: 5, last: 9), at: time(9)),
        ]
        let coverage: BackupCoverage = BackupCoverage(names, for: owner)
        #expect(coverage.resumeIndex(logBase: .zero) == LogIndex(4) && !coverage.reaches(LogIndex(5)))
        #expect(coverage.gap(before: LogIndex(4)) == nil && coverage.gap(before: LogIndex(5)) == LogIndex(4))
    }

    @Test func `a directory is kept for a limited time, and only briefly on a full disk`() {
        var retry: FinalBackupRetry = FinalBackupRetry(at: .zero)
        for _ in 0..<100 { retry.recordFailure(at: .zero) }
        #expect(retry.nextAttempt == Instant.zero + .seconds(5))
        #expect(!retry.hasExpired(at: Instant.zero + .seconds(29), isDiskFull: true))
        #expect(retry.hasExpired(at: Instant.zero + .seconds(30), isDiskFull: true))
        #expect(!retry.hasExpired(at: Instant.zero + .seconds(30 * 86_400), isDiskFull: false))
    }
}
