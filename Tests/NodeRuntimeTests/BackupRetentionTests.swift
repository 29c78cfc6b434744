import Consensus
import Platform
import Primitives
import Security
import Store
import Testing
import WAL

@testable import Backups
@testable import NodeSettings
@testable import ReplicaRuntime
@testable import Storage

private func minute(_ number: Int) -> WallTime {
    WallTime(milliseconds: 1_800_000_000_000 + Int64(number) * 60_000)
}

private let owner = BackupOwner(node: "n1", writer: 1, history: HistoryID(2))

private func full(_ index: UInt64, at time: Int, by owner: BackupOwner = owner) -> BackupFileName {
    owner.name(.full(index: index, term: 1), at: minute(time))
}

private func changes(_ first: UInt64, _ last: UInt64, at time: Int) -> BackupFileName {
    owner.name(.changes(first: first, last: last), at: minute(time))
}

/// A destination in memory with a capacity in bytes.
private final class MemoryDestination: BackupDestination {
    private final class Upload: BackupUpload {
        private let store: (Int) throws -> Void
        private var size: Int = 0

        init(store: @escaping (Int) throws -> Void) { self.store = store }
        func append(_ chunk: [UInt8]) { size += chunk.count }
        func finish() throws { try store(size) }
    }

    var sizes: [String: Int] = [:]
    var capacity = Int.max
    var locked: Set<String> = []
    var forbidsOverwriting = false

    var freeBytes: Int? { capacity - sizes.values.reduce(0, +) }
    func size(of name: String) -> Int { sizes[name] ?? 0 }
    func list() -> [String] { Array(sizes.keys) }
    func removeUnfinished(where isChosen: (String) -> Bool) {}

    func create(_ name: String) -> any BackupUpload {
        Upload { [self] size in
            if forbidsOverwriting, sizes[name] != nil { throw S3Error(status: 403, description: "denied") }
            guard size <= freeBytes ?? 0 else { throw BackupError("full") }
            sizes[name] = size
        }
    }

    func remove(_ name: String) throws {
        guard !locked.contains(name) else { throw BackupError("locked") }
        sizes[name] = nil
    }
}

@Suite struct BackupRetentionTests {
    private let retention = BackupRetention(count: 3, interval: .seconds(600))
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    /// Writes a backup of 100 entries at minute 100; returns why retention failed.
    @discardableResult
    private func copy(
        to destination: any BackupDestination, keep: Int = 1, isDamaged: Bool = false,
        members: Set<String> = ["n1", "n2"], keys: [String] = []
    ) throws
        -> String?
    {
        let copy = try makeCopy(keep: keep, isDamaged: isDamaged, members: members, keys: keys)
        var transfer: BackupCopy.Transfer = try copy.begin(in: destination)
        while try transfer.upload?.advance(from: copy.source) != nil {}
        guard case .finished(_, let failure, _) = copy.finish(transfer) else {
            return "not finished"
        }
        return failure
    }

    private func makeCopy(keep: Int, isDamaged: Bool, members: Set<String>, keys: [String]) throws
        -> BackupCopy
    {
        let store = CheckpointStore(disk: PosixDisk(), directory: directory.path)
        let position = LogPosition(index: LogIndex(100), term: Term(1))
        var source = Store.CheckpointWriter(keyspace(100, valueBytes: 1_000), cluster: ClusterID(7))
        var bytes: [UInt8] = []
        while let chunk = source.next() { bytes += chunk }
        if isDamaged { bytes[bytes.count - 50] ^= 1 }
        var file = try store.write(position, from: .own)
        try file.append(bytes)
        _ = try file.finish()
        var plan = try ScheduledBackups(to: "x", every: .seconds(600), count: keep) { _ in nil }
        plan.recipients = try keys.map { try AgeRecipient($0) }
        let job = BackupJob(
            position: position, plan: plan, owner: owner, directory: directory.path, members: members,
            time: minute(100), changesSince: minute(99))
        return BackupCopy(
            source: SnapshotFile(try store.read(position)), job: job, reports: try Reports().mailbox,
            pacer: BulkPacer())
    }

    @Test("a copy waits for the pacer only during the first half of the interval")
    func urgentCopy() throws {
        let copy = try makeCopy(keep: 1, isDamaged: false, members: ["n1"], keys: [])
        let start = Clock.now()
        let busyUntil = copy.pacer.reserve(1 << 40, at: start)
        let early = copy.nextStep(after: 0, at: start + .seconds(200))
        let late = copy.nextStep(after: 0, at: start + .seconds(301))
        #expect(early == busyUntil)
        #expect(late == start + .seconds(301))
    }

    @Test func `backup file names round-trip, and other names are rejected`() throws {
        for text in [
            "2026-12-24T100000.5-6.n1.west.changes", "2026-12-24T100000.5-1.00000000000000ab.parley",
            "2026-12-24T100000.00000000000000ab.5-1.n1.parley",
        ] {
            #expect(BackupFileName(text)?.text == text)
        }
        let name = try #require(BackupFileName("2026-12-24T100000.00000000000000ab.5-6.n1.west.changes"))
        #expect(name.tag == 0xab && name.first == 5 && name.last == 6 && name.node == "n1.west")
        #expect(name.time.rfc3339 == "2026-12-24T10:00:00.000Z")
        for other in [
            "", "x.changes", "t.5-6.n1.changes", "sub/2026-12-24T100000.5-1.n1.parley",
            "2026-12-24T100000.5-1.n1.parley.gz", "2026-12-24T100000.ab.5-1.n1.parley",
            "2026-12-24T100000.00000000000000ab.5-1.parley", "2026-13-24T100000.5-1.n1.parley",
        ] {
            #expect(BackupFileName(other) == nil, "\(other)")
        }
    }

    @Test func `a data directory keeps its writer ID until its data is replaced`() throws {
        let number = BackupOwner.writer(of: directory.path, salt: 1)
        #expect(BackupOwner.writer(of: directory.path, salt: 1) == number)
        #expect(BackupOwner.writer(of: directory.path, salt: 2) != number)
        try Files.remove("\(directory.path)/backup-id")
        #expect(BackupOwner.writer(of: directory.path, salt: 1) != number)
    }

    @Test func `retention keeps the newest full backups and the incrementals after the oldest`() {
        let old = [full(10, at: 0), changes(11, 20, at: 9)]
        let kept = [full(20, at: 10), changes(19, 25, at: 11), full(30, at: 20), full(40, at: 30)]
        #expect(retention.expired(kept + old, at: minute(30)) == old)
        #expect(retention.expired(kept, at: minute(9_000)).isEmpty)
    }

    @Test func `extra backups do not shorten the retention period`() {
        let files = [full(1, at: 0), full(2, at: 10)] + (3...12).map { full($0, at: 18 + Int($0)) }
        #expect(retention.expired(files, at: minute(29)).isEmpty)
        #expect(retention.expired(files, at: minute(30)) == [files[0]])
    }

    @Test func `the files that continue a predecessor's stay until a later backup covers the span`() {
        let files = [changes(11, 20, at: 10), full(20, at: 10), full(30, at: 20)]
        #expect(retention.expired(files, at: minute(29)).isEmpty)
        #expect(retention.expired(files, at: minute(30)) == [files[0]])
    }

    @Test func `future-dated files are not deleted and do not displace new backups`() {
        let future = [full(1, at: 900), full(2, at: 910), full(3, at: 920), changes(2, 3, at: 915)]
        #expect(retention.expired(future + [full(4, at: 30)], at: minute(30)).isEmpty)
    }

    @Test func `retention deletes only this node's files from the current history`() throws {
        let destination = try BackupDirectory("\(directory.path)/kept")
        let untagged = BackupFileName(time: minute(0), tag: nil, .full(index: 1, term: 1), node: "n1")
        let recent = BackupFileName(time: minute(90), tag: nil, .full(index: 2, term: 1), node: "n1")
        let others = [
            full(100, at: 0, by: BackupOwner(node: "n2", writer: 3, history: HistoryID(2))),
            full(100, at: 0, by: BackupOwner(node: "n1", writer: 4, history: HistoryID(5))),
            full(100, at: 0, by: BackupOwner(node: "n1", writer: 6, history: nil)),
        ].flatMap { [$0.text, $0.text + ".part"] }
        let staying = others + [untagged.text, recent.text + ".part", changes(8, 9, at: 99).text + ".part"]
        let own = [
            full(1, at: 0, by: BackupOwner(node: "n1", writer: 1, history: nil)),
            full(2, at: 1, by: BackupOwner(node: "n1", writer: 7, history: HistoryID(2))),
            changes(3, 4, at: 2),
        ].flatMap { [$0.text, $0.text + ".part"] }
        for name in staying + own + [untagged.text + ".part"] {
            _ = try Files.open("\(directory.path)/kept/\(name)", .create)
        }
        #expect(try copy(to: destination) == nil)
        #expect(try Set(destination.list()) == Set(staying + [full(100, at: 100).text]))
    }

    @Test func `a former replica's files expire when a newer backup covers the span`() throws {
        let former = BackupOwner(node: "n3", writer: 3, history: HistoryID(2))
        let expired = [
            full(10, at: 10, by: former), former.name(.changes(first: 11, last: 20), at: minute(20)),
        ]
        // The span begins at minute 80, and only the former replica's files reach back to it.
        let kept = [
            full(20, at: 70, by: former), former.name(.changes(first: 21, last: 30), at: minute(75)),
            full(30, at: 90), full(5, at: 5, by: BackupOwner(node: "n2", writer: 4, history: HistoryID(2))),
            full(5, at: 5, by: BackupOwner(node: "n3", writer: 5, history: HistoryID(9))),
        ]
        let destination = MemoryDestination()
        for file in expired + kept { destination.sizes[file.text] = 1 }
        try copy(to: destination, keep: 3)
        #expect(Set(destination.list()) == Set((kept + [full(100, at: 100)]).map(\.text)))
        destination.sizes[full(30, at: 80).text] = 1
        try copy(to: destination, keep: 3)
        #expect(kept.map { destination.sizes[$0.text] != nil } == [false, false, true, true, true])
    }

    @Test func `a removed node's marker expires after its other files`() throws {
        let former = BackupOwner(node: "n3", writer: 3, history: HistoryID(2))
        let markers = ["\(HistoryID(2)).n3.marker", "\(HistoryID(2)).n2.marker", "\(HistoryID(9)).n3.marker"]
        let destination = MemoryDestination()
        for name in markers + [full(10, at: 10, by: former).text, full(30, at: 70).text] {
            destination.sizes[name] = 1
        }
        try copy(to: destination, keep: 3)
        #expect(markers.map { destination.sizes[$0] != nil } == [true, true, true])
        try copy(to: destination, keep: 3)
        #expect(markers.map { destination.sizes[$0] != nil } == [false, true, true])
    }

    @Test(arguments: [(80, 1), (79, 2), (900, 2)])
    func `an unchanged store gets a new backup after a quarter of the span`(last: Int, files: Int) throws {
        let destination = MemoryDestination()
        destination.sizes = [full(100, at: last).text: 1]
        try copy(to: destination, keep: 9)
        #expect(destination.sizes.count == files)
    }

    @Test func `a recent backup of an unchanged store is repeated only when the recipients change`() throws {
        let destination = MemoryDestination()
        let both: [String] = [AgeTestKeys.firstPublic, AgeTestKeys.secondPublic]
        let steps: [[String]] = [[], [both[0]], [both[0]], both, both.reversed(), [], []]
        let uploads: [Bool] = try steps.map { keys in
            destination.sizes = [full(100, at: 90).text: 1]
            try copy(to: destination, keep: 9, keys: keys)
            return destination.sizes.count == 2
        }
        #expect(uploads == [false, true, false, true, false, true, false])
    }

    @Test func `backups for earlier recipients expire with the span, however few there are`() throws {
        let copy = try makeCopy(keep: 9, isDamaged: false, members: ["n1"], keys: [AgeTestKeys.firstPublic])
        let job: BackupJob = copy.job
        let files: [BackupFileName] = [full(50, at: 0), full(100, at: 10), full(100, at: 20)]
        #expect(job.expired(among: files).isEmpty)
        job.recipients.finishChange(at: minute(10))
        #expect(job.expired(among: files) == [files[0]])
        #expect(job.expired(among: [files[0], full(100, at: 30)]).isEmpty)
    }

    @Test func `backing up a corrupt snapshot writes no file and deletes none`() throws {
        let destination = try BackupDirectory("\(directory.path)/kept")
        _ = try Files.open("\(directory.path)/kept/\(full(1, at: 0).text)", .create)
        #expect(throws: CheckpointError.self) { try copy(to: destination, isDamaged: true) }
        #expect(try destination.list() == [full(1, at: 0).text])
    }

    @Test func `a denied manifest fails no backup, and is reported once`() throws {
        let destination = MemoryDestination()
        destination.forbidsOverwriting = true
        let writer = ManifestWriter()
        writer.update(BackupManifest())
        for expected in [nil, "denied", nil] {
            writer.invalidate()
            try writer.flush(to: destination)
            #expect(writer.takeDenial() == expected)
        }
    }

    @Test func `a locked file fails the retention, not the backup`() throws {
        let destination = MemoryDestination()
        destination.sizes = [full(1, at: 0).text: 1, full(2, at: 1).text: 1]
        destination.locked = [full(1, at: 0).text]
        #expect(try copy(to: destination) == "locked")
        #expect(Set(destination.list()) == [full(1, at: 0).text, full(100, at: 100).text])
    }

    @Test(arguments: [(85, false), (70, true)])
    func `a full destination deletes only backups outside the retention period`(newest: Int, fits: Bool) {
        let destination = MemoryDestination()
        destination.sizes = [full(1, at: 0).text: 500_000, full(2, at: newest).text: 500_000]
        destination.capacity = 1_000_000
        _ = try? copy(to: destination, keep: 3)
        let other = fits ? full(100, at: 100) : full(1, at: 0)
        #expect(Set(destination.list()) == [full(2, at: newest).text, other.text])
    }

    @Test func `incremental backups leave space for the next full backup`() throws {
        let destination = MemoryDestination()
        destination.capacity = 2_000
        let origin: IncrementalFile.Origin = .init(
            writer: 1, history: nil, base: .empty, previous: .init(term: Term(1), fingerprint: nil))
        let file = IncrementalFile(
            header: .init(cluster: ClusterID(7), until: minute(0), origin: origin),
            entries: [entry(5, bytes: 1_000)])
        func write(reserve: Int) throws {
            try IncrementalCopy(
                changes: file, name: changes(5, 5, at: 0),
                plan: try ScheduledBackups(to: "x", every: .seconds(1), count: 1) { _ in nil },
                reserve: reserve,
                reports: try Reports().mailbox
            ).write(to: destination)
        }
        #expect(throws: BackupError.self) { try write(reserve: 1_000) }
        try write(reserve: 900)
        #expect(destination.list() == [changes(5, 5, at: 0).text])
    }
}
