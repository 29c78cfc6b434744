// The audit log file. A dedicated thread writes it, so a full, slow or missing disk drops records (which are
// counted) but never delays a request.
package import API
import Glibc
package import NodeSettings
import Platform
import Primitives
import Synchronization
import Watches

/// The node loop's handle to the audit writer thread.
package final class AuditFile: Sendable {
    fileprivate enum Command: Sendable {
        case write(AuditRecord)
        case reopen, stop
    }

    /// State shared by the node loop and the writer thread.
    fileprivate final class Queue: Sendable {
        let records: Mailbox<Command>
        /// The number of records that were dropped.
        let lost = Atomic<UInt64>(0)
        /// The number of records that the file neither contains nor counts as lost.
        let outstanding: Atomic<UInt64> = Atomic(0)
        let hasEnded = Atomic<Bool>(false)

        init(capacity: Int) throws(SystemError) { records = try Mailbox(capacity: capacity) }
    }

    private let queue: Queue

    /// Opens the file, unless it `opensLater`, and starts the writer thread. Later errors go to `report`.
    package init(
        _ log: AuditLog, _ api: HTTPAPI, capacity: Int = 16_384, opensLater: Bool = false,
        report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws(StartError) {
        // The number of a closed stream may belong to one of the node's own files, which are close-on-exec.
        if let stream = log.stream, fcntl(stream, F_GETFD) != 0 {
            throw .usage("--audit-log \(log.path): that stream is closed")
        }
        do throws(SystemError) {
            let file: OpenAuditFile? = log.stream == nil && !opensLater ? try OpenAuditFile(log.path) : nil
            let queue = try Queue(capacity: capacity)
            self.queue = queue
            let writer = AuditWriter(log: log, api: api, queue: queue, report: report, file: file)
            _ = try startThread(named: "audit", owning: writer) { $0.run() }
        } catch {
            throw Self.refusal(of: log, error)
        }
    }

    /// Throws if the file can't be opened.
    package static func check(_ log: AuditLog) throws(StartError) {
        guard log.stream == nil else { return }
        do throws(SystemError) { _ = try OpenAuditFile(log.path) } catch { throw refusal(of: log, error) }
    }

    private static func refusal(of log: AuditLog, _ error: SystemError) -> StartError {
        let reason: String =
            error.code == EINVAL ? "it must be a regular file, /dev/stdout or /dev/stderr" : error.reason
        return .usage("--audit-log \(log.path): \(reason)")
    }

    /// The number of records that are missing from the file.
    package var lost: UInt64 { queue.lost.load(ordering: .relaxed) }

    /// Queues records for writing. Records that do not fit in the queue are counted as lost.
    package func post(_ records: [AuditRecord]) {
        queue.outstanding.add(UInt64(records.count), ordering: .relaxed)
        let accepted = queue.records.post(contentsOf: records.lazy.map { Command.write($0) })
        if accepted < records.count { queue.lost.add(UInt64(records.count - accepted), ordering: .relaxed) }
    }

    /// Asks the writer thread to reopen the file after log rotation. If the queue is full, the request is
    /// dropped and the thread reopens the file at its next write.
    package func reopen() { _ = queue.records.post(.reopen) }

    /// Flushes the queued records and stops the thread, waiting at most one second. Returns the number of
    /// lost records that the file does not mention.
    package func stop() -> UInt64 {
        let end = Clock.now() + .seconds(1)
        while !queue.records.post(.stop), Clock.now() < end { usleep(1_000) }
        while !queue.hasEnded.load(ordering: .acquiring), Clock.now() < end { usleep(1_000) }
        return queue.outstanding.load(ordering: .relaxed)
    }
}

/// The open audit file. Another program may truncate or rename it at any time, so its size is never cached.
private struct OpenAuditFile: ~Copyable {
    let file: Descriptor

    init(_ path: String) throws(SystemError) {
        // O_NONBLOCK keeps a pipe without a reader from blocking startup.
        let flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK
        let mode = FilePermissions.forFile(at: path)
        let file = Descriptor(owning: try systemCall("open") { Glibc.open(path, flags, mode) })
        let number = file.number
        var status = stat()
        try systemCall("fstat") { fstat(number, &status) }
        guard status.st_mode & S_IFMT == S_IFREG else { throw SystemError(code: EINVAL, call: "open") }
        guard try file.lock() else { throw SystemError(code: EBUSY, call: "flock") }
        // The file may have been created by logrotate, with wider permissions.
        FilePermissions.closeToOthers(descriptor: number)
        // A process that was killed during a write may have left a partial last line.
        let size = Int64(status.st_size)
        if size > 0, let last = try file.read(at: size - 1, count: 1).first, last != 10 {
            try systemCall("write") { Glibc.write(number, "\n", 1) }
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

    /// Whether the path still refers to this file.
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
                written += try systemCall("write") { [written] in
                    lines[written...].withUnsafeBytes { Glibc.write(number, $0.baseAddress, $0.count) }
                }
            }
        } catch {
            if written > 0 { try? file.resize(to: Int64(max(0, size - written))) }
            throw error
        }
    }
}

/// The audit writer thread and its state.
private struct AuditWriter: ~Copyable {
    /// A file is written in batches of about this many bytes. A stream gets single lines, because it may
    /// share a pipe with the node's log.
    private static let batchBytes = 64 << 10

    let log: AuditLog
    let api: HTTPAPI
    let queue: AuditFile.Queue
    let report: @Sendable (NodeLogEvent) -> Void
    private var file: OpenAuditFile?
    private var lines: [UInt8] = []
    private var lineCount: UInt64 = 0
    /// The number of lost records for which the file already contains a notice.
    private var reportedLost: UInt64 = 0
    private var hasFailed = false

    init(
        log: AuditLog, api: HTTPAPI, queue: AuditFile.Queue,
        report: @escaping @Sendable (NodeLogEvent) -> Void, file: consuming OpenAuditFile?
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
                    if lines.count >= Self.batchBytes || log.stream != nil { write() }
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
        guard log.stream == nil else { return }
        do throws(SystemError) {
            try reopenIfMoved()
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
        if lost > reportedLost {
            lines = api.lostRecordsLine(lost - reportedLost, at: Clock.wallTime()) + lines
        }
        do throws(SystemError) {
            try append()
            queue.outstanding.subtract(lineCount + lost - reportedLost, ordering: .relaxed)
            reportedLost = lost
            if hasFailed {
                report(
                    .warning(
                        "the audit log \(log.path) is writable again; it records how many lines were lost"))
            }
            hasFailed = false
        } catch {
            queue.lost.add(lineCount, ordering: .relaxed)
            if !hasFailed { report(.warning("cannot write the audit log \(log.path): \(error)")) }
            hasFailed = true
        }
    }

    /// Opens the path again if the file was renamed or deleted. After an error the old file stays open.
    private mutating func reopenIfMoved() throws(SystemError) {
        guard file?.isAt(log.path) != true else { return }
        let opened = try OpenAuditFile(log.path)
        file = consume opened
    }

    private mutating func append() throws(SystemError) {
        if let stream = log.stream { return try AuditStream.write(lines, to: stream) }
        do throws(SystemError) {
            try reopenIfMoved()
        } catch {
            // The node may lack permission to create the file. Keep using the renamed file until logrotate
            // creates a new one.
            if error.code == ENOENT || file?.isDeleted == true { file = nil }
            guard let size = file?.size, size + lines.count <= log.maxBytes else { throw error }
        }
        if let size = file?.size, size > 0, size + lines.count > log.maxBytes {
            file = nil
            try rotate()
            try reopenIfMoved()
        }
        try file?.append(lines)
    }

    /// Increments the suffix of each rotated file, overwriting the oldest.
    private func rotate() throws(SystemError) {
        for number in stride(from: log.maxRotatedFiles - 1, through: 0, by: -1) {
            let old = number == 0 ? log.path : "\(log.path).\(number)"
            do throws(SystemError) {
                try Files.rename(old, to: "\(log.path).\(number + 1)")
            } catch {
                guard error.code == ENOENT else { throw error }
            }
        }
    }
}
