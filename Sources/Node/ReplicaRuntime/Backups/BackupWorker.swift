// The worker that reads backups for clients, so that a slow read of an old file blocks nothing else.
import API
import Backups
import Consensus
import NodeServices
import Platform
import Primitives
import Storage
import Store
import WAL

/// A command from the node loop to the backup worker.
enum BackupCommand: Sendable {
    /// List the backups.
    case list(RequestHandle)
    /// Verify a backup by reading all of it, and keep it open.
    case open(RequestHandle, LogPosition)
    /// List the frozen copies of a carried shard, or with nil those of the own store.
    case listFrozen(RequestHandle, ShardID?)
    /// Open such a copy. The state is given if it is the current one.
    case openFrozen(RequestHandle, ShardID?, LogPosition, FrozenState?)
    /// Read a byte range of the open backup.
    case read(RequestHandle, Range<Int>)
    case close(RequestHandle)
    /// Copy a checkpoint, or else this state, to the scheduled backup destination.
    case copyScheduled(BackupJob, FrozenState?)
    case stop
}

/// A result from the backup worker to the node loop.
package struct BackupReport: Sendable {
    enum Content: Sendable {
        case listed([BackupInfo])
        case opened(BackupInfo)
        case chunk([UInt8])
        /// The backup no longer exists.
        case notFound
        case damaged(LogPosition, String)
    }

    let handle: RequestHandle
    let content: Content
}

/// Executes one replica's backup commands, in order.
struct BackupWorker: PoolWorker {
    /// A backup that is being downloaded. Its open file stays readable even after newer backups have replaced
    /// it.
    private final class OpenBackup {
        let file: any SnapshotSource
        let position: LogPosition
        /// Set once the file has been verified.
        var info: BackupInfo?
        var isFrozen: Bool { file is FrozenSnapshot }

        init(_ file: any SnapshotSource, at position: LogPosition) {
            self.file = file
            self.position = position
        }
    }

    private struct Download {
        let backup: OpenBackup
        /// Whether the last read has ended before the file does, so that another range will be requested.
        var isPartial: Bool = false
    }

    /// A backup that is being verified, one chunk in each step.
    private struct Verification {
        let handle: RequestHandle
        let backup: OpenBackup
        var inspector: CheckpointInspector = CheckpointInspector()
        var checksum: UInt32 = 0
    }

    private static let chunkBytes: Int = 1 << 20
    /// How long a client may take from the end of one range to its request for the next.
    private static let resumeTimeout: Instant.TimeAmount = .seconds(15)
    /// A frozen copy keeps old values in memory, so only a few stay, and only briefly after their last use.
    private static let frozenLifetime: Instant.TimeAmount = .seconds(60)
    private static let maxFrozenPerStore: Int = 2

    private let store: CheckpointStore<PosixDisk>
    private let inbox: WorkQueue<BackupCommand>
    private let reports: Mailbox<ReplicaInput>
    private let uploads: WorkerPool
    private let pacer: BulkPacer
    private var commands: [BackupCommand] = []
    private var verification: Verification?
    private var open: [RequestHandle: Download] = [:]
    /// The backups that stay open between the ranges of a download, in the order in which they expire.
    private var pinned: [(backup: OpenBackup, until: Instant)] = []
    /// The frozen copies, in the order in which they expire.
    private var frozen: [(shard: ShardID?, backup: OpenBackup, until: Instant)] = []
    /// The last verified backup, and when that verification expires. Cached so that a download in byte ranges
    /// does not verify the backup again for each range.
    private var lastVerified: (note: BackupInfo, until: Instant)?

    init(
        store: CheckpointStore<PosixDisk>, inbox: WorkQueue<BackupCommand>, reports: Mailbox<ReplicaInput>,
        uploads: WorkerPool, pacer: BulkPacer
    ) {
        self.store = store
        self.inbox = inbox
        self.reports = reports
        self.uploads = uploads
        self.pacer = pacer
    }

    mutating func step() -> Instant? {
        if let current = verification.take() {
            verifyChunk(of: current)
            return .zero
        }
        if commands.isEmpty { inbox.drain(into: &commands) }
        pinned.removeAll { $0.until <= Clock.now() }
        frozen.removeAll { $0.until <= Clock.now() }
        guard !commands.isEmpty else {
            return min(pinned.first?.until ?? .never, frozen.first?.until ?? .never)
        }
        while verification == nil, !commands.isEmpty {
            guard handle(commands.removeFirst()) else { return nil }
        }
        return .zero
    }

    private mutating func handle(_ command: BackupCommand) -> Bool {
        switch command {
        case .list(let handle): send(handle, .listed(list()))
        case .open(let handle, let position): open(position, for: handle)
        case .listFrozen(let handle, let shard):
            let infos: [BackupInfo] = frozen.filter { $0.shard == shard }.compactMap(\.backup.info)
            send(handle, .listed(infos.sorted { $0.id.index > $1.id.index }))
        case .openFrozen(let handle, let shard, let position, let state):
            openFrozen(position, of: shard, state, for: handle)
        case .read(let handle, let bytes):
            guard let backup = open[handle]?.backup else {
                send(handle, .notFound)
                break
            }
            let chunk = try? backup.file.read(at: bytes.lowerBound, count: bytes.count)
            open[handle]?.isPartial = bytes.upperBound < backup.file.bytes && !backup.isFrozen
            prolong(backup)
            send(handle, chunk?.count == bytes.count ? .chunk(chunk ?? []) : .notFound)
        case .close(let handle):
            if let download = open.removeValue(forKey: handle), download.isPartial { pin(download.backup) }
        case .copyScheduled(let job, let frozen?):
            let source: FrozenSnapshot = FrozenSnapshot(frozen.state, cluster: frozen.cluster)
            uploads.start(BackupCopy(source: source, job: job, reports: reports, pacer: pacer))
        case .copyScheduled(let job, nil):
            do {
                let source: SnapshotFile<PosixDisk> = SnapshotFile(try store.read(job.position))
                uploads.start(BackupCopy(source: source, job: job, reports: reports, pacer: pacer))
            } catch { reports.deliver(.scheduledBackup(nil, failure: "\(error)")) }
        case .stop: return false
        }
        return true
    }

    private func send(_ handle: RequestHandle, _ content: BackupReport.Content) {
        reports.deliver(.backup(BackupReport(handle: handle, content: content)))
    }

    private func list() -> [BackupInfo] {
        let backups = (try? store.list()) ?? []
        return backups.compactMap { backup in
            guard let file = try? store.read(backup.position) else { return nil }
            return try? Self.info(
                of: OpenBackup(SnapshotFile(file), at: backup.position), bytes: backup.bytes, checksum: nil)
        }
    }

    private mutating func pin(_ backup: OpenBackup) {
        pinned.removeAll { $0.backup.info?.id == backup.info?.id }
        if pinned.count == BackupDownload.limit { pinned.removeFirst() }
        pinned.append((backup, Clock.now() + Self.resumeTimeout))
    }

    private mutating func open(_ position: LogPosition, for handle: RequestHandle) {
        let id = BackupID(index: position.index, term: position.term)
        if let backup = pinned.first(where: { $0.backup.info?.id == id })?.backup, let info = backup.info {
            return begin(backup, info, for: handle)
        }
        guard let file = try? store.read(position) else { return send(handle, .notFound) }
        let backup: OpenBackup = OpenBackup(SnapshotFile(file), at: position)
        if let lastVerified, lastVerified.note.id == id, Clock.now() < lastVerified.until {
            begin(backup, lastVerified.note, for: handle)
        } else {
            verification = Verification(handle: handle, backup: backup)
        }
    }

    private mutating func openFrozen(
        _ position: LogPosition, of shard: ShardID?, _ current: FrozenState?, for handle: RequestHandle
    ) {
        let kept: OpenBackup? = frozen.first { $0.shard == shard && $0.backup.position == position }?.backup
        guard
            let backup = kept
                ?? current.map({ OpenBackup(FrozenSnapshot($0.state, cluster: $0.cluster), at: position) })
        else { return send(handle, .notFound) }
        keep(backup, of: shard)
        guard let info = backup.info else {
            return verification = Verification(handle: handle, backup: backup)
        }
        begin(backup, info, for: handle)
    }

    private mutating func prolong(_ backup: OpenBackup) {
        if let kept = frozen.first(where: { $0.backup === backup }) { keep(backup, of: kept.shard) }
    }

    private mutating func keep(_ backup: OpenBackup, of shard: ShardID?) {
        frozen.removeAll { $0.backup === backup }
        let own: [Int] = frozen.indices.filter { frozen[$0].shard == shard }
        if own.count == Self.maxFrozenPerStore { frozen.remove(at: own[0]) }
        if frozen.count == BackupLimits.maxDownloads { frozen.removeFirst() }
        frozen.append((shard, backup, Clock.now() + Self.frozenLifetime))
    }

    private mutating func begin(_ backup: OpenBackup, _ info: BackupInfo, for handle: RequestHandle) {
        backup.info = info
        prolong(backup)
        open[handle] = Download(backup: backup)
        send(handle, .opened(info))
    }

    private mutating func verifyChunk(of current: consuming Verification) {
        let backup: OpenBackup = current.backup
        let handle: RequestHandle = current.handle
        do {
            let chunk: [UInt8] = try backup.file.read(at: current.inspector.count, count: Self.chunkBytes)
            guard chunk.isEmpty else {
                try current.inspector.receive(chunk)
                current.checksum = CRC32C.checksum(chunk, continuing: current.checksum)
                verification = current
                return
            }
            try current.inspector.finish()
            let info: BackupInfo = try Self.info(
                of: backup, bytes: current.inspector.count, checksum: current.checksum)
            if !backup.isFrozen { lastVerified = (info, Clock.now() + .seconds(60)) }
            begin(backup, info, for: handle)
        } catch {
            send(handle, backup.isFrozen ? .notFound : .damaged(backup.position, "\(error)"))
        }
    }

    private static func info(
        of backup: OpenBackup, bytes: Int, checksum: UInt32?
    ) throws -> BackupInfo {
        let header: CheckpointHeader = try backup.file.header()
        let id = BackupID(index: backup.position.index, term: backup.position.term)
        return BackupInfo(
            id: id, bytes: bytes, revision: header.revision, time: header.lastTime,
            checksum: checksum)
    }
}
