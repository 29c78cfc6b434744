package import Primitives
package import Reservations

/// Limits the clients' work in each turn of the event loop, and queues the rest. Each loop has one.
package final class NodeScheduler {
    /// The time per turn for new calls, and again for calls that continue.
    static let turnBudget: Instant.TimeAmount = .milliseconds(2)
    /// The same for each queue, and for continuing calls while others wait. A request takes several turns.
    static let contendedBudget: Instant.TimeAmount = .milliseconds(1)
    private static let maxQueueBytes: Int = 256 << 20
    private static let queueMemoryDivisor: Int = 16
    private static let maxPasswordWait: Instant.TimeAmount = .seconds(600)
    private static let minRejectionsPerTurn: Int = 128
    private static let memoryCheckInterval: Instant.TimeAmount = .milliseconds(10)

    package let monitor: LoadMonitor
    package let responses: ResponseMemory
    package let reads: JobPool
    package let passwords: JobPool
    /// Only the main event loop relays.
    package let relay: RelayRations
    package private(set) var now: Instant
    /// Returns what the node's other event loops have published.
    package var others: () -> [LoopLoad] = { [] }
    let queue: FairQueue
    private(set) var delayed: DelayedRejections
    /// The priority of the step that is running.
    private(set) var running: Priority?
    private(set) var runningFlow: ObjectIdentifier?
    var admissionBudget: Instant.TimeAmount = NodeScheduler.turnBudget
    var continuationBudget: Instant.TimeAmount = NodeScheduler.turnBudget
    /// The jobs that are queued, or wait for their rejection.
    package private(set) var jobCount: Int = 0
    private let startedAt: Instant
    private var meter: CostMeter
    /// What the running step causes later, such as applying a write.
    private var deferredCost: Instant.TimeAmount = .zero
    private var nextReview: Instant = .zero

    /// `first` is the scheduler of the node's first event loop, unless this is that one.
    package init(
        meter: CostMeter, memoryLimit: Int, reads: any JobExecutor, passwords: any JobExecutor,
        buffers: BufferBudget = BufferBudget(), first: NodeScheduler? = nil
    ) {
        let maxBytes: Int = min(Self.maxQueueBytes, memoryLimit / Self.queueMemoryDivisor)
        self.meter = meter
        delayed = DelayedRejections(queueBytes: maxBytes)
        now = meter.now()
        startedAt = first?.startedAt ?? now
        monitor = LoadMonitor(at: startedAt)
        responses = ResponseMemory(
            buffers: first?.responses.buffers ?? buffers, sharingWith: first?.responses)
        relay = RelayRations(buffers: responses.buffers)
        queue = FairQueue(memory: first?.queue.memory ?? QueueMemory(maxBytes: maxBytes))
        self.reads = JobPool(
            reads, queue: FairQueue(memory: first?.reads.queue.memory ?? QueueMemory(maxBytes: maxBytes)))
        // Few clients repeat a rejected login.
        self.passwords = JobPool(
            passwords,
            queue: FairQueue(
                memory: QueueMemory(maxBytes: maxBytes), maxWait: Self.maxPasswordWait, sheds: false))
    }

    package var load: NodeLoad { NodeLoad([LoopLoad(of: self)] + others()) }

    private var queues: [FairQueue] { [queue, reads.queue, passwords.queue] }

    // MARK: Event loop

    package var deadline: Instant {
        // The jobs of other event loops may wait for this memory too.
        responses.refresh()
        // No event reports that the clients of another loop have freed it.
        let nextCheck: Instant = responses.isScarce ? now + Self.memoryCheckInterval : .never
        guard jobCount > 0 else { return nextCheck }
        func hasWork(_ queue: FairQueue, hasThread: Bool = true) -> Bool {
            if hasThread { queue.unblock() }
            return !queue.removed.isEmpty || hasThread && queue.hasRunnableJob
        }
        let isDue: Bool =
            hasWork(queue) || hasWork(reads.queue, hasThread: reads.hasIdleThread)
            || hasWork(passwords.queue, hasThread: passwords.hasIdleThread)
        return isDue ? .zero : min(nextCheck, nextReview)
    }

    package func beginTurn(at time: Instant) {
        now = time
        // New calls must not overtake the queue.
        admissionBudget = queue.hasRunnableJob ? .zero : Self.turnBudget
        continuationBudget = max(admissionBudget, Self.contendedBudget)
        responses.refresh()
        guard nextReview <= now else { return }
        nextReview = now + Backlog.reviewInterval
        for queue in queues { queue.review(at: now) }
        delayed.release(to: queue, at: now)
        // Logins are slow on purpose, and delay no other request.
        monitor.review([queue, reads.queue].compactMap(\.heaviestJob), at: now)
    }

    /// Runs and rejects some of the queued jobs. Call it after the turn's requests have been admitted.
    package func runQueued() {
        guard jobCount > 0 else { return }
        drain(queue) { true }
        drain(reads.queue) { reads.hasIdleThread }
        drain(passwords.queue) { passwords.hasIdleThread }
    }

    /// Drops all jobs, which retain their replicas.
    package func close() {
        delayed.release(to: queue, at: .never)
        for queue in queues {
            queue.review(at: .never)
            queue.removed = []
        }
        jobCount = 0
    }

    // MARK: Steps

    func enqueue(_ job: Job, in queue: FairQueue) {
        jobCount += 1
        job.owner.pendingCount += 1
        queue.append(job)
    }

    /// Runs a step, charges it to its flow, and returns its cost. A nested step is part of the outer one.
    @inline(__always) func measure(
        _ ticket: Ticket, _ flow: Flow, _ priority: Priority, _ step: () -> Void
    ) -> Instant.TimeAmount {
        guard running == nil else {
            step()
            return .zero
        }
        running = priority
        runningFlow = ObjectIdentifier(flow)
        deferredCost = .zero
        let start: Instant = meter.begin()
        step()
        let cost: Instant.TimeAmount = meter.cost(since: start) + deferredCost
        running = nil
        runningFlow = nil
        flow.charge(cost, for: ticket, priority, at: now)
        if cost >= LoadMonitor.slowCost { monitor.recordSlow(ticket, of: flow, cost: cost, at: now) }
        return cost
    }

    func addDeferredCost(_ cost: Instant.TimeAmount) { deferredCost = deferredCost + cost }

    private func drain(_ queue: FairQueue, while hasThread: () -> Bool) {
        var spent: Instant.TimeAmount = .zero
        if hasThread() { queue.unblock() }
        while spent < Self.contendedBudget, hasThread(), let (job, leaf) = queue.next(at: now) {
            guard now < job.deadline else {
                queue.removed.append((job, .expired))
                continue
            }
            guard resume(job) else { continue }
            let cost: Instant.TimeAmount = measure(job.call.ticket, job.flow, job.priority, job.run)
            leaf.charge(cost, factor: job.priority.costFactor)
            spent = spent + cost
        }
        // Rejections must keep up with any rate of arrivals, because they free the memory.
        for _ in 0..<max(Self.minRejectionsPerTurn, queue.removed.count / 8) {
            guard let (job, reason) = queue.removed.popLast() else { return }
            if reason == .sustained, delayed.add(job, at: now) { continue }
            guard resume(job) else { continue }
            let isExcess: Bool = reason == .sustained || reason == .expired && job.flow.recordExpiry(at: now)
            job.call.ticket.isExcess = isExcess && job.priority == .ordinary
            monitor.recordRejection(of: job.flow, reason, isOverload: isExcess || !job.wasReadLate)
            job.call.refuse(.overloaded(reason))
        }
    }

    /// Returns false if the job's client is gone.
    private func resume(_ job: Job) -> Bool {
        jobCount -= 1
        job.owner.pendingCount -= 1
        guard job.call.isOpen else { return false }
        job.flow.current.longestWait = max(job.flow.current.longestWait, now - job.queuedAt)
        job.owner.onResume()
        return true
    }
}
