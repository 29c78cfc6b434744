import Primitives

/// The order in which a pool's workers take their steps: first come, first served.
struct RunQueue {
    private var runnable: [WorkerHandle] = []
    /// The sleeping workers, by ascending deadline.
    private var timers: [(deadline: Instant, worker: WorkerHandle)] = []
    /// The number of workers that have not finished.
    private(set) var workerCount: Int = 0
    private let stepsPerTenant: Int
    /// Each tenant's due workers, oldest first. Only the first `stepsPerTenant` are runnable or running.
    private var tenants: [String: [WorkerHandle]] = [:]

    init(stepsPerTenant: Int) { self.stepsPerTenant = stepsPerTenant }

    /// When the next step is due.
    var deadline: Instant { runnable.isEmpty ? timers.first?.deadline ?? .never : .zero }

    mutating func add(_ worker: WorkerHandle) {
        invariant(worker.phase == .idle, "a worker was started twice")
        workerCount += 1
        enqueue(worker)
    }

    mutating func wake(_ worker: WorkerHandle) {
        switch worker.phase {
        case .idle: enqueue(worker)
        case .sleeping:
            timers.removeAll { $0.worker === worker }
            enqueue(worker)
        case .running: worker.phase = .runningWithInput
        case .runnable, .runningWithInput, .finished: break
        }
    }

    /// Takes the worker that has been due for the longest time.
    mutating func beginStep(at now: @autoclosure () -> Instant) -> WorkerHandle? {
        while let timer = timers.first, timer.deadline <= now() { enqueue(timers.removeFirst().worker) }
        guard !runnable.isEmpty else { return nil }
        let worker: WorkerHandle = runnable.removeFirst()
        invariant(worker.phase == .runnable, "a worker was queued twice")
        worker.phase = .running
        return worker
    }

    mutating func endStep(of worker: WorkerHandle, next deadline: Instant?) {
        invariant(worker.phase == .running || worker.phase == .runningWithInput, "the worker was not running")
        if let tenant = worker.tenant { release(worker, of: tenant) }
        guard let deadline else {
            worker.phase = .finished
            workerCount -= 1
            return
        }
        if worker.phase == .runningWithInput {
            enqueue(worker)
        } else if deadline == .never {
            worker.phase = .idle
        } else {
            worker.phase = .sleeping
            timers.insert(
                (deadline, worker), at: timers.firstIndex { deadline < $0.deadline } ?? timers.count)
        }
    }

    private mutating func enqueue(_ worker: WorkerHandle) {
        worker.phase = .runnable
        if let tenant = worker.tenant {
            tenants[tenant, default: []].append(worker)
            guard tenants[tenant, default: []].count <= stepsPerTenant else { return }
        }
        runnable.append(worker)
    }

    private mutating func release(_ worker: WorkerHandle, of tenant: String) {
        let rest: [WorkerHandle] = tenants[tenant, default: []].filter { $0 !== worker }
        tenants[tenant] = rest.isEmpty ? nil : rest
        if rest.count >= stepsPerTenant { runnable.append(rest[stepsPerTenant - 1]) }
    }
}
