import Platform
import Synchronization

/// The queues between a server and one worker. Each side adds one batch in a turn.
///
/// Commands are bounded by the connections' output limits. Reports are bounded because a worker stops reading
/// while the channel ``isFull``, which leaves the backpressure to TCP.
final class WorkerChannel: Sendable {
    /// The weight of reports at which the worker pauses.
    static let capacity: Int = 128
    private static let bytesPerWeight: Int = 8 << 10

    private struct Reports {
        /// Each is reversed, so that the server can move the reports out instead of copying them.
        var batches: [[WorkerReport]] = []
        var weight: Int = 0
    }

    private let commands: Mutex<[[WorkerCommand]]> = Mutex([])
    private let reports: Mutex<Reports> = Mutex(Reports())
    private let worker: Wakeup
    private let server: Wakeup

    init(worker: Wakeup, server: Wakeup) {
        self.worker = worker
        self.server = server
    }

    static func weight(requests: Int, bytes: Int) -> Int { requests + bytes / bytesPerWeight }

    var isFull: Bool { reports.withLock { $0.weight >= Self.capacity } }

    func send(_ batch: [WorkerCommand]) {
        commands.withLock { $0.append(batch) }
        worker.signal()
    }

    func takeCommands() -> [[WorkerCommand]] { commands.withLock { exchange(&$0, with: []) } }

    func send(_ batch: consuming [WorkerReport], weight: Int) {
        batch.reverse()
        var reversed: [WorkerReport]? = batch
        reports.withLock {
            $0.batches.append(reversed.take() ?? [])
            // A batch without requests counts too, or they could pile up while the server is stalled.
            $0.weight += max(1, weight)
        }
        server.signal()
    }

    /// Removes the reports, and passes them to `body` in order.
    func takeReports(_ body: (consuming WorkerReport) -> Void) {
        var taken: Reports = reports.withLock { exchange(&$0, with: Reports()) }
        if taken.weight >= Self.capacity { worker.signal() }
        taken.batches.reverse()
        while var batch = taken.batches.popLast() {
            while let report = batch.popLast() { body(report) }
        }
    }
}
