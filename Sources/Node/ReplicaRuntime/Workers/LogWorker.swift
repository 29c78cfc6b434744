// The worker that owns the write-ahead log. It uses group commit: it writes all queued commands, syncs once
// and reports. Commands that arrive during a sync form the next group.
import NodeServices
import Platform
import Primitives
import Replication
import WAL

/// Executes one replica's log commands.
struct LogWorker<D: Disk & Sendable>: ~Copyable, PoolWorker {
    private var manager: LogManager<D>
    private let inbox: WorkQueue<LogCommand>
    private let reports: Mailbox<ReplicaInput>
    private let injectedDelay: InjectedDiskDelay?
    private var batch: [LogCommand] = []
    private var pendingReports: [LogReport] = []
    /// The write whose reports an injected delay holds back.
    private var delayed: (start: Instant, end: Instant)?

    init(
        log: consuming WriteAheadLog<D>, inbox: WorkQueue<LogCommand>, reports: Mailbox<ReplicaInput>,
        injectedDelay: InjectedDiskDelay? = nil
    ) {
        manager = LogManager(log: log)
        self.inbox = inbox
        self.reports = reports
        self.injectedDelay = injectedDelay
    }

    /// Finishes when it is stopped or the disk fails, which is fatal for the replica.
    mutating func step() -> Instant? {
        do throws(WALError) {
            if let write = delayed {
                guard write.end <= Clock.now() else { return write.end }
                delayed = nil
                guard try finishWrite(startedAt: write.start) else { return nil }
            }
            return try write()
        } catch {
            reports.deliver(.fatal("\(error)"))
            return nil
        }
    }

    private mutating func write() throws(WALError) -> Instant? {
        inbox.drain(into: &batch)
        defer { batch.removeAll(keepingCapacity: true) }
        try manager.readAhead(of: &batch, into: &pendingReports)
        report(duration: .zero)
        let start = Clock.now()
        guard try manager.write(batch, at: start, into: &pendingReports) else { return nil }
        if let delay = injectedDelay?.current, delay > .zero, !batch.isEmpty {
            delayed = (start, Clock.now() + delay)
            return delayed?.end
        }
        return try finishWrite(startedAt: start) ? manager.deadline : nil
    }

    private mutating func finishWrite(startedAt start: Instant) throws(WALError) -> Bool {
        let written = Clock.now()
        report(duration: written - start)
        let shouldContinue = try manager.finish(at: written, into: &pendingReports)
        report(duration: .zero)
        return shouldContinue
    }

    private mutating func report(duration: Instant.TimeAmount) {
        for report in pendingReports { reports.deliver(.log(report, duration: duration)) }
        pendingReports.removeAll(keepingCapacity: true)
    }
}

extension LogWorker: Sendable {}
