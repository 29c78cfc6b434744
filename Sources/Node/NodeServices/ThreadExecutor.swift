import Admission
package import Platform
package import Primitives

/// Runs the jobs of a `JobPool`, and returns their results to the event loop.
package final class ThreadExecutor: JobExecutor {
    private typealias Report = (number: UInt64, value: any Sendable, cost: Instant.TimeAmount)

    package let threadCount: Int
    private let pool: WorkerPool
    private let reports: Mailbox<Report>
    private var completions: [UInt64: (any Sendable, Instant.TimeAmount) -> Void] = [:]
    private var lastNumber: UInt64 = 0

    init(named name: String, threads: Int) throws(SystemError) {
        threadCount = threads
        pool = try WorkerPool(named: name, maxThreads: threads, priority: .reduced)
        reports = try Mailbox(capacity: threads)
    }

    /// Creates the executor of another event loop, with the same threads.
    package init(sharing other: ThreadExecutor) throws(SystemError) {
        threadCount = other.threadCount
        pool = other.pool
        reports = try Mailbox(capacity: threadCount)
    }

    package func register(with poller: borrowing Poller, token: UInt64) throws(SystemError) {
        try poller.add(reports.wakeup.descriptor, token: token, for: .read)
    }

    package func execute(
        _ work: @escaping @Sendable () -> any Sendable,
        then completion: @escaping (any Sendable, Instant.TimeAmount) -> Void
    ) {
        invariant(completions.count < threadCount, "jobs must wait in their fair queue")
        lastNumber += 1
        completions[lastNumber] = completion
        pool.run { [reports, number = lastNumber] in
            let start: Instant.TimeAmount = Clock.threadTime()
            let value: any Sendable = work()
            reports.deliver((number, value, Clock.threadTime() - start))
        }
    }

    package func deliverResults() {
        var batch: [Report] = []
        reports.drain(into: &batch)
        for report in batch { completions.removeValue(forKey: report.number)?(report.value, report.cost) }
    }

    /// Waits for the running jobs, and discards their results.
    package func finish() {
        while !completions.isEmpty {
            var batch: [Report] = []
            reports.wait(until: .never, into: &batch)
            for report in batch { completions[report.number] = nil }
        }
    }
}
