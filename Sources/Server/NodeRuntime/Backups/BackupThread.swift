// The thread that reads backups for clients: a disk that gives back an old file slowly holds up nobody else.
import API
import Consensus
import NodeCore
import Platform
import Primitives
import Store
import WAL

/// What the node loop asks of the thread.
enum BackupCommand: Sendable {
    /// Tell which backups there are.
    case list(RequestHandle)
    /// Read a backup through to see that it is sound, and keep it open.
    case open(RequestHandle, LogPosition)
    /// Read a piece.
    case read(RequestHandle, Range<Int>)
    case close(RequestHandle)
    /// Copy one to where the node keeps backups.
    case keep(BackupJob)
    case stop
}

/// What the thread says to it.
struct BackupReport: Sendable {
    enum Content: Sendable {
        case listed([BackupNote])
        case opened(BackupNote)
        case piece([UInt8])
        /// There is no such backup any more.
        case absent
        case damaged(LogPosition, String)
    }

    let handle: RequestHandle
    let content: Content
}

/// The thread and what it owns.
struct BackupLoop: ~Copyable {
    /// A backup that is kept open can be read to the end, also when newer ones have taken its place.
    private final class OpenBackup {
        let file: WAL.CheckpointReader<PosixDisk>
        init(_ file: consuming WAL.CheckpointReader<PosixDisk>) { self.file = file }
    }

    private let store: CheckpointStore<PosixDisk>
    private let inbox: Mailbox<BackupCommand>
    private let reports: Mailbox<NodeInput>
    private var open: [RequestHandle: OpenBackup] = [:]
    /// The last one that was read through, and until when that counts: whoever fetches it in parts need not
    /// wait for that each time.
    private var checked: (note: BackupNote, until: Instant)?

    init(store: CheckpointStore<PosixDisk>, inbox: Mailbox<BackupCommand>, reports: Mailbox<NodeInput>) {
        (self.store, self.inbox, self.reports) = (store, inbox, reports)
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        var batch: [BackupCommand] = []
        while true {
            inbox.wait(until: .never, into: &batch)
            for command in batch {
                guard take(command) else { return }
            }
            batch.removeAll(keepingCapacity: true)
        }
    }

    private mutating func take(_ command: BackupCommand) -> Bool {
        switch command {
        case .list(let handle): tell(handle, .listed(list()))
        case .open(let handle, let position): tell(handle, open(position, for: handle))
        case .read(let handle, let bytes):
            let piece = try? open[handle]?.file.read(at: bytes.lowerBound, count: bytes.count)
            tell(handle, piece?.count == bytes.count ? .piece(piece ?? []) : .absent)
        case .close(let handle): open[handle] = nil
        case .keep(let job):
            do {
                let copy = BackupCopy(source: try store.read(job.position), job: job, reports: reports)
                _ = try startThread(named: "backup copy", owning: copy) { $0.run() }
            } catch { reports.deliver(.keptBackup(nil, failure: "\(error)")) }
        case .stop: return false
        }
        return true
    }

    private func tell(_ handle: RequestHandle, _ content: BackupReport.Content) {
        reports.deliver(.backup(BackupReport(handle: handle, content: content)))
    }

    private func list() -> [BackupNote] {
        let backups = (try? store.list()) ?? []
        return backups.compactMap { backup in
            guard let file = try? store.read(backup.position) else { return nil }
            return try? Self.note(of: file, checksum: nil)
        }
    }

    private mutating func open(
        _ position: LogPosition, for handle: RequestHandle
    ) -> BackupReport.Content {
        guard let file = try? store.read(position) else { return .absent }
        let id = BackupID(index: position.index, term: position.term)
        if let checked, checked.note.id == id, Clock.now() < checked.until {
            open[handle] = OpenBackup(file)
            return .opened(checked.note)
        }
        do {
            var (inspector, checksum, offset) = (CheckpointInspector(), UInt32(0), 0)
            while offset < file.checkpoint.bytes {
                let piece = try file.read(at: offset, count: 1 << 20)
                if piece.isEmpty { break }
                try inspector.receive(piece)
                checksum = CRC32C.checksum(piece, continuing: checksum)
                offset += piece.count
            }
            try inspector.finish()
            let note = try Self.note(of: file, checksum: checksum)
            open[handle] = OpenBackup(file)
            checked = (note, Clock.now() + .seconds(60))
            return .opened(note)
        } catch {
            return .damaged(position, "\(error)")
        }
    }

    private static func note(
        of file: borrowing WAL.CheckpointReader<PosixDisk>, checksum: UInt32?
    ) throws -> BackupNote {
        // The first block says what the file is; the next one does not fit.
        var reader = Store.CheckpointReader()
        try reader.receive(try file.read(at: 0, count: 32 << 10))
        guard let header = reader.header else { throw CheckpointError.truncated }
        let id = BackupID(index: file.checkpoint.position.index, term: file.checkpoint.position.term)
        return BackupNote(
            id: id, bytes: file.checkpoint.bytes, revision: header.revision, time: header.lastTime,
            checksum: checksum)
    }
}
