package import Primitives

/// Runs the steps of one replica's calls: at once while the turn has time, and otherwise in fair order.
package final class CallScheduler {
    /// A timeout of zero means not to wait for a leader, and must not fail on a node that is merely busy.
    package static let minTimeout: Instant.TimeAmount = .milliseconds(100)
    /// Parsing every larger write of an overload would keep the node behind for good.
    private static let maxClassifiedBytes: Int = 512
    private static let minBulkBytes: Int = 64 << 10
    /// The estimated cost of logging, replicating and applying a write.
    private static let writeNanoseconds: Int = 2_000
    private static let writeNanosecondsPerByte: Int = 2
    private static let nanosecondsPerScannedKey: Int = 50

    package let node: NodeScheduler
    package let writes: WriteWindow
    /// Prepares the replica for a step that runs outside its turn.
    package var onResume: () -> Void = {}
    package var isClosed: Bool = false
    /// The steps that wait, or run on another thread.
    package internal(set) var pendingCount: Int = 0
    package private(set) var callCount: Int = 0
    private let namespace: String
    private var latest: Flow?

    /// The shards of one group share its write window, which `sibling` has.
    package init(namespace: String, node: NodeScheduler, sibling: CallScheduler? = nil) {
        writes = sibling?.writes ?? WriteWindow()
        self.namespace = namespace
        self.node = node
    }

    // MARK: New calls

    /// Whether any new call may run at once.
    package var isUncontended: Bool {
        node.admissionBudget > .zero && node.queue.count == 0 && writes.isOpen && writes.hasRoomForScans
    }

    /// Assigns a call to its flow, once its caller is known. A relayed call names its `namespace`.
    @discardableResult func flow(of ticket: Ticket, in namespace: String? = nil) -> Flow {
        if let flow = ticket.flow { return flow }
        let source: RateLimitKey = ticket.consumer
        let name: String = namespace ?? self.namespace
        let flow: Flow =
            latest.flatMap { $0.source == source && $0.namespace == name ? $0 : nil }
            ?? node.monitor.flows.flow(of: source, in: name)
        latest = flow
        callCount &+= 1
        flow.current.requests += 1
        if case .unmetered = ticket.metering { flow.current.unmetered += 1 }
        ticket.flow = flow
        return flow
    }

    /// Runs the first step of a call that need not wait.
    package func begin(_ ticket: Ticket, _ step: () -> Void) {
        let cost: Instant.TimeAmount = node.measure(ticket, flow(of: ticket), .ordinary, step)
        node.admissionBudget = node.admissionBudget - cost
    }

    func priority(of call: some CallDescription, host: any AdmissionHost) -> Priority {
        let isClassified: Bool = call.mayWrite && call.size <= Self.maxClassifiedBytes || call.mayBeRenewal
        switch isClassified
            ? call.callClass(in: call.relayedNamespace == nil ? host.keyspace : nil) : call.declaredClass
        {
        case .probe, .administration: return .control
        case .renewal: return .renewal
        case .ordinary, .watch, .waiter: return call.size < Self.minBulkBytes ? .ordinary : .bulk
        }
    }

    /// Returns the requirement of a relayed write that may be a renewal, which only a replica can tell. With
    /// a resource of its own, the write is not shed with its flow's other writes.
    func requirement(ofPossibleRenewal relay: Requirement) -> Requirement {
        Requirement(on: node, isMet: relay.isMet)
    }

    func isOverloaded(_ flow: Flow, waitingFor requirement: Requirement) -> Bool {
        node.queue.leaf(of: flow, .ordinary, resource: requirement.resource).backlog.isOverloaded
    }

    /// Whether a new call must be rejected, because its flow is under sustained overload.
    func sheds(_ flow: Flow, _ priority: Priority, isWrite: Bool) -> Bool {
        let leaf: Share = node.queue.leaf(
            of: flow, priority, resource: isWrite ? ObjectIdentifier(writes) : nil)
        if leaf.backlog.admits() { return false }
        node.monitor.recordRejection(of: flow, .sustained)
        return true
    }

    /// Returns the requirement of a write: room in the window, unless it is vital or its flow is quiet.
    func writeRequirement(of flow: Flow, _ priority: Priority) -> Requirement {
        let isQuiet: Bool = flow.waiting == 0 && priority != .bulk
        return Requirement(on: writes) { [writes, unowned node] in
            if priority.isVital, flow.hasVitalAllowance(at: node.now) { return true }
            if priority == .bulk && node.now < writes.bulkResumesAt || writes.isScanning(for: flow) {
                return false
            }
            return writes.isOpen || isQuiet && writes.hasReserve
        }
    }

    /// Charges a proposed write to the running step. `load` includes the write.
    package func recordWrite(_ token: UInt64, _ load: WriteWindow.Load, scannedKeys: Int, at now: Instant) {
        let bytes: Int = max(0, load.bytes - writes.load.bytes)
        writes.recordProposal(token, load, at: now)
        writes.recordScan(token, of: scannedKeys, by: node.runningFlow)
        let nanoseconds: Int =
            Self.writeNanoseconds + bytes * Self.writeNanosecondsPerByte + scannedKeys
            * Self.nanosecondsPerScannedKey
        node.addDeferredCost(Instant.TimeAmount(nanoseconds: Int64(nanoseconds)))
    }

    // MARK: Admitted calls

    /// Runs a further step of a call. Returns false if the step must be queued instead.
    package func runNow(_ ticket: Ticket, _ priority: Priority, _ step: () -> Void) -> Bool {
        let yields: Bool = priority == .bulk && node.running != .bulk && node.queue.hasRunnableJob
        guard !yields, node.running != nil || node.continuationBudget > .zero else { return false }
        let flow: Flow = flow(of: ticket)
        let cost: Instant.TimeAmount = node.measure(ticket, flow, priority, step)
        node.continuationBudget = node.continuationBudget - cost
        if node.queue.count > 0, cost > .zero {
            node.queue.leaf(of: flow, priority).charge(cost, factor: priority.costFactor)
        }
        return true
    }

    /// Queues a step. It must check its caller's permissions again.
    package func enqueue(
        _ call: some QueueableCall, _ priority: Priority, requiring requirement: Requirement? = nil,
        _ step: @escaping () -> Void
    ) {
        let job: Job = Job(call, priority, owner: self, run: step)
        job.requirement = requirement
        node.enqueue(job, in: node.queue)
    }

    /// Runs a further step of a call, now or later.
    package func run(_ call: some QueueableCall, _ priority: Priority, _ step: @escaping () -> Void) {
        guard node.now < call.ticket.deadline, runNow(call.ticket, priority, step) else {
            return enqueue(call, priority, step)
        }
    }

    /// Queues a step of a call that has had effects, and must therefore not be shed.
    package func proceed(
        _ ticket: Ticket, _ priority: Priority, isWrite: Bool = false, _ step: @escaping () -> Void
    ) {
        let call: AnyQueueableCall = AnyQueueableCall(
            ticket, isOpen: { [self] in !isClosed }, refuse: { _ in step() })
        let job: Job = Job(call, priority, owner: self, run: step)
        job.isSheddable = false
        job.bytes = Job.overheadBytes
        // With a resource of its own, the step does not wait behind its flow's new calls.
        job.requirement = Requirement(on: self) { [writes] in !isWrite || writes.isOpen }
        node.enqueue(job, in: node.queue)
    }

    /// Runs a step that proposes a renewal on an open stream, now or later.
    package func renew(_ call: some QueueableCall, _ step: @escaping () -> Void) {
        let flow: Flow = flow(of: call.ticket)
        flow.current.requests += 1
        if isUncontended { return begin(call.ticket, step) }
        enqueue(call, .renewal, requiring: writeRequirement(of: flow, .renewal), step)
    }

    // MARK: Large responses

    package func hasMemory(for ticket: Ticket, bytes: Int) -> Bool {
        bytes <= ResponseMemory.smallBytes || node.responses.hasRoom(for: flow(of: ticket), bytes: bytes)
    }

    /// Runs a step when there is memory for its response.
    package func awaitMemory(_ call: some QueueableCall, bytes: Int, _ step: @escaping () -> Void) {
        let requirement: Requirement = Requirement(on: node.responses) { [self] in
            hasMemory(for: call.ticket, bytes: bytes)
        }
        enqueue(call, .bulk, requiring: requirement, step)
    }

    /// Counts a response against its flow until `unsentBytes` returns 0.
    package func trackResponse(of ticket: Ticket, unsentBytes: @escaping () -> Int) {
        node.responses.track(ticket, unsentBytes)
    }

    /// Runs a slow read in the node's pool.
    package func offload<Value>(
        _ call: some QueueableCall, _ work: PoolWork<Value>, then completion: @escaping (Value) -> Void
    ) {
        node.reads.submit(work, for: call, owner: self, then: completion)
    }
}
