import Primitives
import Simulator
import Synchronization

/// Virtual time. It runs events and asynchronous tasks on the calling thread, in an order that only the seed
/// determines.
final class Scheduler {
    private final class Executor: TaskExecutor {
        let jobs: Mutex<[UnownedJob]> = Mutex([])

        func enqueue(_ job: UnownedJob) { jobs.withLock { $0.append(job) } }

        func drain() {
            while let job = jobs.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) {
                job.runSynchronously(on: asUnownedTaskExecutor())
            }
        }
    }

    /// Wakes the one task that waits for it.
    final class Signal {
        fileprivate var waiter: UnsafeContinuation<Void, Never>?

        func notify() { waiter.take()?.resume() }
    }

    var random: SeededRandom
    /// Draws the workloads, faults and procedures, so that a seed keeps them when the server changes.
    var plan: SeededRandom
    var hash: TraceHash = TraceHash()
    var statistics: Statistics = Statistics()
    private(set) var now: Instant = .zero
    private(set) var violation: Violation?
    private var isOver: Bool = false
    private var events: EventQueue<() -> Void> = EventQueue()
    private var waiting: [ObjectIdentifier: Signal] = [:]
    private let executor: Executor = Executor()
    private let tracer: ((Instant, String) -> Void)?

    init(seed: UInt64, trace: ((Instant, String) -> Void)?) {
        random = SeededRandom(seed: seed)
        plan = SeededRandom(seed: random.next())
        tracer = trace
    }

    func trace(_ line: @autoclosure () -> String) { tracer?(now, line()) }

    func schedule(at time: Instant, _ event: @escaping () -> Void) {
        events.add(event, at: max(now, time).nanoseconds)
    }

    /// Ends the run.
    func fail(_ error: any Error) {
        guard !isOver else { return }
        violation = error as? Violation ?? Violation(invariant: "simulator", details: "\(error)")
        isOver = true
    }

    /// Starts a task. If it throws, the run fails.
    func spawn(_ body: @escaping () async throws -> Void) {
        // The executor runs every task on this thread.
        nonisolated(unsafe) let task: () async -> Void = { [self] in
            do { try await body() } catch { fail(error) }
        }
        Task(executorPreference: executor) { await task() }
    }

    /// Runs until `main` returns or the run fails, and then cancels all tasks.
    func run(_ main: @escaping () async throws -> Void) {
        spawn { [self] in
            try await main()
            isOver = true
        }
        executor.drain()
        while !isOver, let (time, event) = events.popFirst() {
            now = Instant(nanoseconds: time)
            statistics.events += 1
            event()
            executor.drain()
        }
        for signal in waiting.values { signal.notify() }
        executor.drain()
        events = EventQueue()
    }

    /// Waits until a condition holds, which can change only with a notification. Returns false at the
    /// deadline.
    func wait(on signal: Signal, until deadline: Instant, for condition: () -> Bool) async throws -> Bool {
        if !condition() { schedule(at: deadline, signal.notify) }
        waiting[ObjectIdentifier(signal)] = signal
        defer { waiting[ObjectIdentifier(signal)] = nil }
        while !isOver, !condition(), now < deadline { await withUnsafeContinuation { signal.waiter = $0 } }
        if isOver { throw CancellationError() }
        return condition()
    }

    func sleep(for duration: Instant.TimeAmount) async throws {
        _ = try await wait(on: Signal(), until: now + duration) { false }
    }

    func sleep(upTo limit: Instant.TimeAmount) async throws {
        try await sleep(for: random.duration(.zero, limit))
    }

    func pick<Element>(_ elements: [Element]) -> Element { elements[random.below(elements.count)] }
    func pickForPlan<Element>(_ elements: [Element]) -> Element { elements[plan.below(elements.count)] }
}
