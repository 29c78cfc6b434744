package import Primitives
import Reservations

/// The threads of a ``JobPool``.
package protocol JobExecutor: AnyObject {
    var threadCount: Int { get }
    /// Runs `work` on a thread, and then `completion` on the event loop, with the CPU time of the work.
    func execute(
        _ work: @escaping @Sendable () -> any Sendable,
        then completion: @escaping (any Sendable, Instant.TimeAmount) -> Void)
}

/// Work for another thread.
package struct PoolWork<Value: Sendable> {
    /// The memory to reserve for a response whose size is not known before it is rendered.
    package static var unknownResponseBytes: Int { 512 << 10 }

    /// For work that encodes what was read before: the memory that this takes while it waits.
    package var retainedBytes: Int?
    let key: AnyHashable?
    let responseBytes: Int
    let maxResponseBytes: Int
    let prepare: (Int) -> (@Sendable () -> Value)?

    /// `prepare` runs when a thread is free, so that a waiting read retains no old state. It returns nil if
    /// it has ended the call. The calls that wait with equal keys at that moment share the result.
    package init(
        key: AnyHashable? = nil, responseBytes: Int = 0, prepare: @escaping () -> (@Sendable () -> Value)?
    ) {
        self.init(key: key, responseBytes: responseBytes, upTo: responseBytes) { _ in prepare() }
    }

    /// Creates work that keeps its response within the bytes that `prepare` is given: at least
    /// `responseBytes`, and up to `maxResponseBytes` if that much is free.
    package init(
        key: AnyHashable?, responseBytes: Int, upTo maxResponseBytes: Int,
        prepare: @escaping (Int) -> (@Sendable () -> Value)?
    ) {
        self.key = key
        self.responseBytes = responseBytes
        self.maxResponseBytes = maxResponseBytes
        self.prepare = prepare
    }
}

/// Threads behind a fair queue.
package final class JobPool {
    private struct Key: Hashable {
        let replica: ObjectIdentifier
        let work: AnyHashable
    }

    /// Identical reads. None joins after the first has started, so the result is recent enough for all.
    private final class Group {
        var isRunning: Bool = false
        var result: (any Sendable)?
    }

    /// A group lives as long as its jobs.
    private struct WeakGroup { weak var group: Group? }

    /// The members of further groups compute their result again.
    private static let maxRetainedResults: Int = 2
    private static let maxUnusedKeys: Int = 64
    private static let maxEncodingFlows: Int = 32

    let queue: FairQueue
    package private(set) var sharedCount: UInt64 = 0
    private let executor: any JobExecutor
    private var runningCount: Int = 0
    private var joinable: [Key: WeakGroup] = [:]
    private var retained: [WeakGroup] = []
    private var encodings: [(flow: Flow, leaf: Share)] = []

    init(_ executor: any JobExecutor, queue: FairQueue) {
        self.executor = executor
        self.queue = queue
    }

    var hasIdleThread: Bool { runningCount < executor.threadCount }

    package func submit<Value>(
        _ work: PoolWork<Value>, for call: some QueueableCall, owner: CallScheduler,
        priority: Priority = .bulk, then completion: @escaping (Value) -> Void
    ) {
        let key: Key? = work.key.map { Key(replica: ObjectIdentifier(owner), work: $0) }
        let group: Group = key.map(join) ?? Group()
        let job: Job = Job(call, priority, owner: owner) { [self] in
            if let result = group.result, let value = result as? Value {
                sharedCount += 1
                return completion(value)
            }
            let memory: Reservation = owner.node.responses.reserveForRendering(
                work.responseBytes, upTo: work.maxResponseBytes)
            guard let body = work.prepare(memory.bytes) else { return }
            if let key, joinable[key]?.group === group { joinable[key] = nil }
            group.isRunning = true
            execute(body, holding: memory, for: call.ticket, priority, owner) { [self] value in
                group.isRunning = false
                if key != nil { retain(value, in: group) }
                guard call.isOpen else { return }
                owner.onResume()
                owner.begin(call.ticket) { completion(value) }
            }
        }
        let isEncoding: Bool = work.retainedBytes != nil
        let resource: AnyObject = isEncoding ? owner.node.responses : self
        job.bytes += work.retainedBytes ?? 0
        job.requirement = Requirement(on: resource) { [self, flow = job.flow] in
            !group.isRunning && (isEncoding || group.result != nil || mayRead(for: flow))
                && owner.hasMemory(for: call.ticket, bytes: work.responseBytes)
        }
        if queue.count == 0, hasIdleThread, job.isReady { return job.run() }
        owner.node.enqueue(job, in: queue)
        guard isEncoding else { return }
        encodings.removeAll { $0.leaf.backlog.count == 0 || $0.flow === job.flow }
        encodings.append((job.flow, queue.leaf(of: job.flow, priority, resource: ObjectIdentifier(resource))))
    }

    /// Rows that were read are encoded before more are read, or they would pile up.
    private func mayRead(for flow: Flow) -> Bool {
        encodings.removeAll { $0.leaf.backlog.count == 0 }
        return encodings.count < Self.maxEncodingFlows && !encodings.contains { $0.flow === flow }
    }

    private func execute<Value: Sendable>(
        _ body: @escaping @Sendable () -> Value, holding memory: Reservation, for ticket: Ticket,
        _ priority: Priority, _ owner: CallScheduler, then completion: @escaping (Value) -> Void
    ) {
        let node: NodeScheduler = owner.node
        let flow: Flow = owner.flow(of: ticket)
        runningCount += 1
        owner.pendingCount += 1
        var held: Reservation = memory
        executor.execute(body) { [self] result, cost in
            runningCount -= 1
            owner.pendingCount -= 1
            // The completion counts the response as output.
            held.hold(0, in: node.responses.buffers.rendering)
            flow.charge(cost, for: ticket, priority, at: node.now)
            queue.leaf(of: flow, priority, resource: ObjectIdentifier(self))
                .charge(cost, factor: priority.costFactor)
            // A password hash is slow on purpose.
            if self === node.passwords {
                flow.current.hashingCost = flow.current.hashingCost + cost
            } else if cost >= LoadMonitor.slowCost {
                node.monitor.recordSlow(ticket, of: flow, cost: cost, at: node.now)
            }
            guard let value = result as? Value else { preconditionFailure("a job got another's result") }
            completion(value)
        }
    }

    private func join(_ key: Key) -> Group {
        if let group = joinable[key]?.group { return group }
        if joinable.count > 2 * queue.count + Self.maxUnusedKeys {
            joinable = joinable.filter { $0.value.group != nil }
        }
        let group: Group = Group()
        joinable[key] = WeakGroup(group: group)
        return group
    }

    private func retain(_ result: any Sendable, in group: Group) {
        retained.removeAll { $0.group == nil }
        guard retained.count < Self.maxRetainedResults else { return }
        group.result = result
        retained.append(WeakGroup(group: group))
    }
}
