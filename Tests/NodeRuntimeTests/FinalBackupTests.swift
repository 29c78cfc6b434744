import Consensus
import Platform
import Primitives
import Replication
import Security
import Store
import Testing
import WAL

@testable import Backups
@testable import NodeSettings
@testable import Storage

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

@Suite struct FinalBackupTests {
    private let directory: TemporaryDirectory
    private var destination: String { "\(directory.path)/backups" }

    init() throws { directory = try TemporaryDirectory() }

    /// Creates the directory of a replica. If the log does not begin at 1, a checkpoint has the rest.
    private func replica(_ node: String, _ log: [Entry], committed: UInt64, key: String? = nil) throws
        -> FinalBackup
    {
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
            var writer = Store.CheckpointWriter(state, cluster: cluster)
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
        return FinalBackup(
            directory: data.path, cluster: cluster, node: node, logLimits: smallLog, plan: plan,
            source: BackupSource(namespace: "shop", history: HistoryID(5)))
    }

    private func files() throws -> [BackupFileName] {
        try Files.list(destination).compactMap { BackupFileName($0) }.sorted { $0.last < $1.last }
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
