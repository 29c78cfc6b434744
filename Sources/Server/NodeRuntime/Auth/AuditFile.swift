// The record of who asked for what as a file. A thread of its own writes it: a disk that is full, slow or
// gone costs lines, which are counted, and never a request.
import API
import Glibc
import Platform
import Primitives
import Synchronization
import WatchProtocol

/// Where a node writes down who asked it for what.
public struct AuditLog: Sendable {
    /// The file.
    public let path: String
    /// A file that has come to so many bytes gets a number, and a new one is begun.
    public let bytes: Int
    /// So many with numbers are kept; 1 is the newest of them.
    public let older: Int

    /// Writes to this file.
    public init(path: String, bytes: Int = 64 << 20, older: Int = 4) {
        (self.path, self.bytes, self.older) = (path, bytes, older)
    }
}

/// The way to the file.
final class AuditFile: Sendable {
    fileprivate enum Command: Sendable {
        case write(AuditRecord)
        case reopen, stop
    }

    /// What the node and the thread share.
    fileprivate final class Queue: Sendable {
        let records: Mailbox<Command>
        /// How many records the file has not taken.
        let lost = Atomic<UInt64>(0)
        let hasEnded = Atomic<Bool>(false)

        init(capacity: Int) throws(SystemError) { records = try Mailbox(capacity: capacity) }
    }

    private let queue: Queue

    /// Opens the file, or says why that can't be. `report` is told when it can't be written to later.
    init(
        _ log: AuditLog, _ api: NativeAPI, capacity: Int = 16_384,
        report: @escaping @Sendable (NodeNews) -> Void
    ) throws(StartError) {
        do throws(SystemError) {
            let file = try OpenAuditFile(log.path)
            let queue = try Queue(capacity: capacity)
            self.queue = queue
            let writer = AuditWriter(log: log, api: api, queue: queue, report: report, file: file)
            _ = try startThread(named: "audit", owning: writer) { $0.run() }
        } catch {
            throw .usage("--audit-log \(log.path): \(error.reason)")
        }
    }

    /// How many records are missing in the file.
    var lost: UInt64 { queue.lost.load(ordering: .relaxed) }

    /// Has records written, or counts those for which there is no room.
    func post(_ records: [AuditRecord]) {
        let taken = queue.records.post(contentsOf: records.lazy.map { Command.write($0) })
        if taken < records.count { queue.lost.add(UInt64(records.count - taken), ordering: .relaxed) }
    }

    /// Opens the path again after log rotation. If the queue is full, the next write does that.
    func reopen() { _ = queue.records.post(.reopen) }

    /// Writes what there is, but no longer than a second.
    func stop() {
        let end = Clock.now() + .seconds(1)
        while !queue.records.post(.stop), Clock.now() < end { usleep(1_000) }
        while !queue.hasEnded.load(ordering: .acquiring), Clock.now() < end { usleep(1_000) }
    }
}

/// The open file. Another program may truncate or rename it at any time, so its size is never cached.
private struct OpenAuditFile: ~Copyable {
    let file: Descriptor

    init(_ path: String) throws(SystemError) {
        // A pipe that nobody reads must not hold up the node's start.
        let flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK
        let mode = FilePermissions.forFile(at: path)
        let file = Descriptor(owning: try attempt("open") { Glibc.open(path, flags, mode) })
        let number = file.number
        var status = stat()
        try attempt("fstat") { fstat(number, &status) }
        guard status.st_mode & S_IFMT == S_IFREG else { throw SystemError(code: EINVAL, call: "open") }
        guard try file.lock() else { throw SystemError(code: EBUSY, call: "flock") }
        // logrotate may have created it.
        FilePermissions.closeToOthers(descriptor: number)
        // What a process wrote last that was killed meanwhile may be half a line.
        let size = Int64(status.st_size)
        if size > 0, let last = try file.read(at: size - 1, count: 1).first, last != 10 {
            try attempt("write") { Glibc.write(number, "\n", 1) }
        }
        self.file = file
    }

    private var status: stat {
        var status = stat()
        fstat(file.number, &status)
        return status
    }

    var size: Int { Int(status.st_size) }
    var isDeleted: Bool { status.st_nlink == 0 }

    /// Whether the path still leads to this file.
    func isAt(_ path: String) -> Bool {
        var named = stat()
        let open = status
        return stat(path, &named) == 0 && (named.st_dev, named.st_ino) == (open.st_dev, open.st_ino)
    }

    /// Appends all of the lines or none, so that half a line never precedes a later one.
    func append(_ lines: [UInt8]) throws(SystemError) {
        let number = file.number
        var written = 0
        do throws(SystemError) {
            while written < lines.count {
                written += try attempt("write") { [written] in
                    lines[written...].withUnsafeBytes { Glibc.write(number, $0.baseAddress, $0.count) }
                }
            }
        } catch {
            if written > 0 { try? file.resize(to: Int64(max(0, size - written))) }
            throw error
        }
    }
}

/// The thread and what it owns.
private struct AuditWriter: ~Copyable {
    /// Lines go out together, up to about so many bytes.
    private static let pieceBytes = 64 << 10

    let log: AuditLog
    let api: NativeAPI
    let queue: AuditFile.Queue
    let report: @Sendable (NodeNews) -> Void
    private var file: OpenAuditFile?
    private var lines: [UInt8] = []
    private var lineCount: UInt64 = 0
    /// How many of the lost ones the file tells of.
    private var toldLost: UInt64 = 0
    private var hasFailed = false

    init(
        log: AuditLog, api: NativeAPI, queue: AuditFile.Queue,
        report: @escaping @Sendable (NodeNews) -> Void, file: consuming OpenAuditFile
    ) {
        (self.log, self.api, self.queue, self.report) = (log, api, queue, report)
        self.file = consume file
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        var batch: [AuditFile.Command] = []
        while true {
            queue.records.wait(until: .never, into: &batch)
            for command in batch {
                switch command {
                case .write(let record):
                    lines += api.line(of: record, .lines)
                    lineCount += 1
                    if lines.count >= Self.pieceBytes { write() }
                case .reopen:
                    write()
                    reopen()
                case .stop:
                    write()
                    queue.hasEnded.store(true, ordering: .releasing)
                    return
                }
            }
            write()
            batch.removeAll(keepingCapacity: true)
        }
    }

    private mutating func reopen() {
        do throws(SystemError) {
            try followPath()
            report(.notice("SIGHUP: reopened the audit log \(log.path)"))
        } catch {
            report(.warning("SIGHUP: cannot reopen the audit log \(log.path): \(error.reason)"))
        }
    }

    private mutating func write() {
        guard !lines.isEmpty else { return }
        defer {
            lines.removeAll(keepingCapacity: true)
            lineCount = 0
        }
        let lost = queue.lost.load(ordering: .relaxed)
        if lost > toldLost { lines = api.lineOfLost(lost - toldLost, at: Clock.wallTime()) + lines }
        do throws(SystemError) {
            try append()
            toldLost = lost
            if hasFailed {
                report(.warning("\(log.path) is written again; it says how many lines are missing"))
            }
            hasFailed = false
        } catch {
            queue.lost.add(lineCount, ordering: .relaxed)
            if !hasFailed { report(.warning("who asks for what is not written to \(log.path): \(error)")) }
            hasFailed = true
        }
    }

    /// Opens the path again if the file was renamed or deleted. After an error the old file stays open.
    private mutating func followPath() throws(SystemError) {
        guard file?.isAt(log.path) != true else { return }
        let opened = try OpenAuditFile(log.path)
        file = consume opened
    }

    private mutating func append() throws(SystemError) {
        do throws(SystemError) {
            try followPath()
        } catch {
            // The node may lack permission to create the file. Until logrotate has, the renamed one serves.
            if error.code == ENOENT || file?.isDeleted == true { file = nil }
            guard let size = file?.size, size + lines.count <= log.bytes else { throw error }
        }
        if let size = file?.size, size > 0, size + lines.count > log.bytes {
            file = nil
            try shift()
            try followPath()
        }
        try file?.append(lines)
    }

    /// Gives the files their next numbers; the oldest is written over.
    private func shift() throws(SystemError) {
        for number in stride(from: log.older - 1, through: 0, by: -1) {
            let old = number == 0 ? log.path : "\(log.path).\(number)"
            do throws(SystemError) {
                try Files.rename(old, to: "\(log.path).\(number + 1)")
            } catch {
                guard error.code == ENOENT else { throw error }
            }
        }
    }
}
