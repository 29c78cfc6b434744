// The thread that owns the write-ahead log. It uses group commit: it writes all queued commands, syncs once
// and reports. Commands that arrive during a sync form the next group.
import NodeCore
import Platform
import Primitives
import WAL

/// The disk thread and its state.
struct DiskLoop<D: Disk & Sendable>: ~Copyable {
    private var keeper: LogKeeper<D>
    private let inbox: Mailbox<LogCommand>
    private let reports: Mailbox<NodeInput>
    private let slowness: DiskSlowness?
    private var batch: [LogCommand] = []
    private var news: [LogReport] = []

    init(
        log: consuming WriteAheadLog<D>, inbox: Mailbox<LogCommand>, reports: Mailbox<NodeInput>,
        slowness: DiskSlowness? = nil
    ) {
        keeper = LogKeeper(log: log)
        self.inbox = inbox
        self.reports = reports
        self.slowness = slowness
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
        inbox.wait(until: keeper.wake, into: &batch)
        let start = Clock.now()
        guard try keeper.write(batch, at: start, into: &news) else { return false }
        if !batch.isEmpty { slowness?.wait() }
        let written = Clock.now()
        report(took: written - start)
        let goesOn = try keeper.finish(at: written, into: &news)
        report(took: .zero)
        return goesOn
    }

    private mutating func report(took: Instant.Span) {
        for report in news { reports.deliver(.log(report, took: took)) }
        news.removeAll(keepingCapacity: true)
    }
}

extension DiskLoop: Sendable {}
