// The thread that owns the write-ahead log. It uses group commit: it writes all queued commands, syncs once
// and reports. Commands that arrive during a sync form the next group.
import NodeCore
import Platform
import Primitives
import WAL

/// The disk thread and its state.
struct DiskLoop<D: Disk & Sendable>: ~Copyable {
    private var manager: LogManager<D>
    private let inbox: Mailbox<LogCommand>
    private let reports: Mailbox<NodeInput>
    private let injectedDelay: InjectedDiskDelay?
    private var batch: [LogCommand] = []
    private var pendingReports: [LogReport] = []

    init(
        log: consuming WriteAheadLog<D>, inbox: Mailbox<LogCommand>, reports: Mailbox<NodeInput>,
        injectedDelay: InjectedDiskDelay? = nil
    ) {
        manager = LogManager(log: log)
        self.inbox = inbox
        self.reports = reports
        self.injectedDelay = injectedDelay
    }

    /// Runs until it is stopped or the disk fails, which is fatal for the node.
    consuming func run() {
        do throws(WALError) {
            while try turn() {}
        } catch {
            reports.deliver(.fatal("\(error)"))
        }
    }

    private mutating func turn() throws(WALError) -> Bool {
        batch.removeAll(keepingCapacity: true)
        inbox.wait(until: manager.deadline, into: &batch)
        let start = Clock.now()
        guard try manager.write(batch, at: start, into: &pendingReports) else { return false }
        if !batch.isEmpty { injectedDelay?.wait() }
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

extension DiskLoop: Sendable {}
