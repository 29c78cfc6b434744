// The thread that reads backups for clients, so that a slow read of an old file blocks nothing else.
import API
import Consensus
import NodeCore
import Platform
import Primitives
import Store
import WAL

/// A command from the node loop to the backup thread.
enum BackupCommand: Sendable {
    /// List the backups.
    case list(RequestHandle)
    /// Verify a backup by reading all of it, and keep it open.
    case open(RequestHandle, LogPosition)
    /// Read a byte range of the open backup.
    case read(RequestHandle, Range<Int>)
    case close(RequestHandle)
    /// Copy a snapshot to the scheduled backup destination.
    case copyScheduled(BackupJob)
    case stop
}

/// A result from the backup thread to the node loop.
struct BackupReport: Sendable {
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

/// The backup thread and its state.
struct BackupLoop: ~Copyable {
    /// A backup that is being downloaded. Its open file stays readable even after newer backups have replaced
    /// it.
    private final class OpenBackup {
        let file: WAL.CheckpointReader<PosixDisk>
        init(_ file: consuming WAL.CheckpointReader<PosixDisk>) { self.file = file }
    }

    private let store: CheckpointStore<PosixDisk>
    private let inbox: Mailbox<BackupCommand>
    private let reports: Mailbox<NodeInput>
    private var open: [RequestHandle: OpenBackup] = [:]
    /// The last verified backup, and when that verification expires. Cached so that a download in byte ranges
    /// does not verify the backup again for each range.
    private var lastVerified: (note: BackupInfo, until: Instant)?

    init(store: CheckpointStore<PosixDisk>, inbox: Mailbox<BackupCommand>, reports: Mailbox<NodeInput>) {
        (self.store, self.inbox, self.reports) = (store, inbox, reports)
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        var batch: [BackupCommand] = []
        while true {
            inbox.wait(until: .never, into: &batch)
            for command in batch {
                guard handle(command) else { return }
            }
            batch.removeAll(keepingCapacity: true)
        }
    }

    private mutating func handle(_ command: BackupCommand) -> Bool {
        switch command {
        case .list(let handle): send(handle, .listed(list()))
        case .open(let handle, let position): send(handle, open(position, for: handle))
        case .read(let handle, let bytes):
            let chunk = try? open[handle]?.file.read(at: bytes.lowerBound, count: bytes.count)
            send(handle, chunk?.count == bytes.count ? .chunk(chunk ?? []) : .notFound)
        case .close(let handle): open[handle] = nil
        case .copyScheduled(let job):
            do {
                let copy = BackupCopy(source: try store.read(job.position), job: job, reports: reports)
                _ = try startThread(named: "backup copy", owning: copy) { $0.run() }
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
            return try? Self.info(of: file, checksum: nil)
        }
    }

    private mutating func open(
        _ position: LogPosition, for handle: RequestHandle
    ) -> BackupReport.Content {
        guard let file = try? store.read(position) else { return .notFound }
        let id = BackupID(index: position.index, term: position.term)
        if let lastVerified, lastVerified.note.id == id, Clock.now() < lastVerified.until {
            open[handle] = OpenBackup(file)
            return .opened(lastVerified.note)
        }
        do {
            var (inspector, checksum, offset) = (CheckpointInspector(), UInt32(0), 0)
            while offset < file.checkpoint.bytes {
                let chunk = try file.read(at: offset, count: 1 << 20)
                if chunk.isEmpty { break }
                try inspector.receive(chunk)
                checksum = CRC32C.checksum(chunk, continuing: checksum)
                offset += chunk.count
            }
            try inspector.finish()
            let info = try Self.info(of: file, checksum: checksum)
            open[handle] = OpenBackup(file)
            lastVerified = (info, Clock.now() + .seconds(60))
            return .opened(info)
        } catch {
            return .damaged(position, "\(error)")
        }
    }

    private static func info(
        of file: borrowing WAL.CheckpointReader<PosixDisk>, checksum: UInt32?
    ) throws -> BackupInfo {
        let header: CheckpointHeader = try file.header()
        let id = BackupID(index: file.checkpoint.position.index, term: file.checkpoint.position.term)
        return BackupInfo(
            id: id, bytes: file.checkpoint.bytes, revision: header.revision, time: header.lastTime,
            checksum: checksum)
    }
}

extension WAL.CheckpointReader {
    /// Reads only the snapshot's first block. 32 KiB is too short to include the whole second block.
    func header() throws -> CheckpointHeader {
        var reader = Store.CheckpointReader()
        try reader.receive(try read(at: 0, count: 32 << 10))
        guard let header = reader.header else { throw CheckpointError.truncated }
        return header
    }
}
