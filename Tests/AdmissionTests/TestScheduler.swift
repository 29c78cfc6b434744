import Admission
import Primitives

/// One thread, whose job runs when the test says so.
final class ManualExecutor: JobExecutor {
    let threadCount = 1
    private(set) var jobCount = 0
    private var job: (() -> Void)?

    func execute(
        _ work: @escaping @Sendable () -> any Sendable,
        then completion: @escaping (any Sendable, Instant.TimeAmount) -> Void
    ) {
        jobCount += 1
        job = { completion(work(), .milliseconds(10)) }
    }

    /// Returns false if no job was running.
    @discardableResult func finishJob() -> Bool { job.take()?() != nil }
}

/// A node's scheduler, on a clock that only the test moves.
final class TestScheduler {
    var now = Instant.zero
    let executor = ManualExecutor()
    let hasher = ManualExecutor()
    private(set) lazy var node = NodeScheduler(
        meter: CostMeter(now: { [unowned self] in now }, cpuTime: { [unowned self] in now - .zero }),
        memoryLimit: 64 << 20, reads: executor, passwords: hasher)
    private(set) lazy var calls = CallScheduler(namespace: "default", node: node)

    func turn() {
        node.beginTurn(at: now)
        node.runQueued()
    }

    func finishJobs() {
        repeat { turn() } while executor.finishJob() || node.deadline == .zero
    }
}
