import Platform
import Primitives
import Testing

private struct Steps: PoolWorker {
    let body: @Sendable () -> Instant?

    func step() -> Instant? { body() }
}

/// Collects its input, and reports it once it is complete.
private struct Collector: PoolWorker {
    let inbox: WorkQueue<Int>
    let count: Int
    let results: Mailbox<[Int]>
    var received: [Int] = []

    mutating func step() -> Instant? {
        var batch: [Int] = []
        inbox.drain(into: &batch)
        received += batch
        // Input must wake idle and sleeping workers alike.
        if received.count < count { return received.count % 2 == 0 ? .never : Clock.now() + .seconds(3_600) }
        _ = results.post(received)
        return nil
    }
}

extension Mailbox {
    fileprivate func take(_ count: Int, within timeout: Instant.TimeAmount = .seconds(20)) -> [Element] {
        let deadline: Instant = Clock.now() + timeout
        var taken: [Element] = []
        while taken.count < count, Clock.now() < deadline {
            var batch: [Element] = []
            wait(until: deadline, into: &batch)
            taken += batch
        }
        return taken
    }
}

@Suite(.timeLimit(.minutes(1))) struct WorkerPoolTests {
    private let events: Mailbox<Int>
    /// Blocks steps until it is signalled.
    private let gate: Mailbox<Int>

    init() throws {
        events = try Mailbox(capacity: 1_000)
        gate = try Mailbox(capacity: 1)
    }

    private func block(_ pool: WorkerPool, as number: Int) {
        pool.run {
            _ = events.post(number)
            gate.wakeup.wait(until: .never)
        }
    }

    private func timer(_ number: Int, at deadline: Instant) -> Steps {
        Steps {
            guard deadline <= Clock.now() else { return deadline }
            _ = events.post(number)
            return nil
        }
    }

    @Test(arguments: [1, 4]) func `every worker receives all of its input in order`(threads: Int) throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: threads)
        let results: Mailbox<[Int]> = try Mailbox(capacity: 50)
        let input: [Int] = Array(0..<500)
        let queues: [WorkQueue<Int>] = (0..<results.capacity).map { _ in WorkQueue(capacity: 16) }
        for queue in queues {
            _ = pool.start(Collector(inbox: queue, count: input.count, results: results), reading: queue)
        }
        for number in input { for queue in queues { queue.deliver(number) } }
        #expect(results.take(queues.count) == queues.map { _ in input })
    }

    @Test func `a pool grows to its limit and no further`() throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: 3)
        for number in 0..<5 { block(pool, as: number) }
        #expect(events.take(3).sorted() == [0, 1, 2])
        #expect(events.take(1, within: .milliseconds(100)).isEmpty)
        gate.wakeup.signal()
        #expect(events.take(2).sorted() == [3, 4])
    }

    @Test func `one tenant's blocked steps leave a thread to the others`() throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: 3)
        for number in 0..<5 { block(WorkerPool(sharing: pool, tenant: "a"), as: number) }
        WorkerPool(sharing: pool, tenant: "b").run { _ = events.post(9) }
        #expect(events.take(3).sorted() == [0, 1, 9])
        gate.wakeup.signal()
        #expect(events.take(3).sorted() == [2, 3, 4])
    }

    @Test func `a blocked step delays neither the deadlines nor the jobs of others`() throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: 2)
        defer { gate.wakeup.signal() }
        pool.start(timer(1, at: Clock.now() + .milliseconds(100)))
        // The thread that waits for this deadline is the one that blocks.
        CurrentThread.sleep(for: .milliseconds(20))
        block(pool, as: 0)
        #expect(events.take(2).sorted() == [0, 1])
        for number in 0..<100 { pool.run { _ = events.post(number) } }
        #expect(events.take(100) == Array(0..<100))
    }

    @Test func `a worker that is always due does not starve the others`() throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: 1)
        let other: WorkerHandle = pool.start(timer(1, at: Clock.now() + .milliseconds(20)))
        pool.start(Steps { other.isFinished ? nil : .zero })
        #expect(events.take(1) == [1])
    }

    @Test func `workers finish after their pool has been released`() throws {
        try WorkerPool(named: "test", maxThreads: 1).start(timer(1, at: Clock.now() + .milliseconds(20)))
        #expect(events.take(1) == [1])
    }

    @Test func `a finished worker has released its state, and its full queue blocks no sender`() throws {
        let pool: WorkerPool = try WorkerPool(named: "test", maxThreads: 1)
        let queue: WorkQueue<Int> = WorkQueue(capacity: 1)
        weak var state: Mailbox<[Int]>?
        do {
            let results: Mailbox<[Int]> = try Mailbox(capacity: 1)
            state = results
            pool.start(Collector(inbox: queue, count: 0, results: results), reading: queue).join()
        }
        #expect(state == nil)
        for number in 0..<3 { queue.deliver(number) }
        #expect(!queue.post(3))
    }
}
