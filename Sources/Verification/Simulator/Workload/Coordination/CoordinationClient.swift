import Primitives
import Store

/// Generates a client's requests for leases, locks, queues, tasks and idempotency keys, and tracks their
/// outcomes. It has its own random stream.
struct CoordinationClient: Sendable {
    /// A write with its optional idempotency key.
    struct Request: Sendable {
        var operation: Store.Operation
        var idempotencyKey: IdempotencyKey?
    }

    /// A request that a client sends soon after a response.
    enum FollowUp: Sendable {
        /// Send a fenced write.
        case write
        /// Leave the barrier with this name.
        case leave(String)
        /// Release the lock whose fencing token the last write carried, although that write may still be in
        /// flight.
        case release(Fence)
        /// Continue with a claimed task.
        case continueTask
        /// Continue with a claimed job part.
        case workOnPart
        /// Send this operation, which may be a retry after an unknown outcome.
        case send(Store.Operation)
        /// Remove the messages that the client has seen.
        case take
    }

    /// The first byte of all keys that the coordination workload uses. No other key begins with this byte, so
    /// the linearizability check can exclude these keys.
    static let keyPrefix = UInt8(ascii: "x")
    /// The key of the shared counter.
    static let counter = [keyPrefix] + Array("n".utf8)

    let client: Int
    private let plan: CoordinationPlan
    var random: SeededRandom
    private var counter = 0
    /// The locks that the client believes it holds, newest last.
    private(set) var held: [(seat: LockID, token: UInt64)] = []
    /// The fencing tokens recently granted, newest last. The client also writes with stale ones.
    private(set) var fences: [Fence] = []
    /// The receipts of received messages, newest last.
    private var receipts: [(queue: String, receipt: Receipt)] = []
    /// The requests sent with an idempotency key, newest last.
    private var sent: [Request] = []
    /// The request to retry, because it was rejected or its outcome is unknown.
    private var pendingRetry: Request?
    /// The request to send soon, in reaction to the last response.
    var followUp: FollowUp?
    var work = WorkState()
    /// The requests whose outcome is unknown.
    private var unknownRequests: [RequestID] = []
    /// Whether the client should cancel the last request with an unknown outcome.
    private var shouldCancel = false
    /// Whether the client gives up early on its current request.
    private var givesUpEarly = false

    init(client: Int, plan: CoordinationPlan, seed: UInt64) {
        self.client = client
        self.plan = plan
        random = SeededRandom(seed: seed)
    }

    /// Returns the next write, or nil if it should be an ordinary key-value write.
    mutating func next() -> Request? {
        guard plan.writesPerThousand > 0 else { return nil }
        if let write = nextUrgent() { return write }
        guard random.below(1000) < plan.writesPerThousand else { return nil }
        let isInFocus = plan.focus != nil && random.happens(600_000)
        switch isInFocus ? plan.focus ?? .leases : random.pick(Self.topics) {
        case .leases: return Request(operation: random.happens(650_000) ? lease() : leasedPut())
        // Locks need leases, so create some.
        case .seats:
            return Request(operation: random.happens(200_000) ? lease() : .act(lockCommand()))
        case .queues: return Request(operation: .act(queue()))
        case .outcomes:
            guard random.happens(200_000), let request = cancel() else { return idempotentRequest() }
            return Request(operation: .coordinate(.cancel(request)))
        case .fences: return Request(operation: fencedWrite())
        case .barriers: return Request(operation: .act(barrier()))
        case .tasks:
            return Request(operation: .act(random.happens(200_000) ? schedule() : task()))
        case .messages: return Request(operation: .act(participantCommand()))
        case .groups: return Request(operation: .act(groupAction()))
        case .jobs: return Request(operation: .act(jobAction()))
        }
    }

    /// The topics, each repeated according to its weight.
    private static let topics: [CoordinationTopic] = [
        (CoordinationTopic.leases, 6), (.seats, 7), (.queues, 5), (.outcomes, 6), (.fences, 3),
        (.barriers, 4), (.tasks, 6), (.messages, 2), (.groups, 2), (.jobs, 2),
    ].flatMap { Array(repeating: $0, count: $1) }

    /// Whether the client has a request to send soon, before any other.
    var hasUrgentRequest: Bool { shouldCancel || pendingRetry != nil || followUp != nil }

    /// Returns the request that must be sent before any other, if there is one.
    mutating func nextUrgent() -> Request? {
        if shouldCancel, let request = unknownRequests.last {
            shouldCancel = false
            return Request(operation: .coordinate(.cancel(.id(request))))
        }
        if let pendingRetry, random.happens(600_000) {
            self.pendingRetry = nil
            return pendingRetry
        }
        guard let next = followUp, random.happens(700_000) else { return nil }
        followUp = nil
        switch next {
        case .write: return Request(operation: fencedWrite())
        case .leave(let barrier): return Request(operation: .act(leave(barrier)))
        case .release(let fence):
            return Request(operation: .act(ReleaseLock(fence.lock, token: fence.token)))
        case .continueTask: return Request(operation: .act(continueTask()))
        case .workOnPart: return Request(operation: .act(workOnPart()))
        case .send(let operation): return Request(operation: operation)
        case .take: return take().map { Request(operation: .act($0)) }
        }
    }

    /// Decides whether the client gives up on this write early. If so, returns a long timeout for the node
    /// and a short one for the client. After its timeout the client cancels the write, which may still reach
    /// the log much later.
    mutating func earlyTimeouts(with action: ClientAction) -> (
        timeout: Instant.TimeAmount, givesUp: Instant.TimeAmount
    )? {
        givesUpEarly = false
        guard plan.cancelledPerThousand > 0, case .write(let operation, _) = action else { return nil }
        if case .coordinate(.cancel) = operation { return nil }
        // Give up early more often on fenced writes. That produces the late writes that fencing tokens must
        // protect against.
        let isFenced = if case .fenced = operation { true } else { false }
        givesUpEarly =
            plan.writesPerThousand > 0 && random.below(1000) < plan.cancelledPerThousand * (isFenced ? 4 : 1)
        guard givesUpEarly else { return nil }
        return (
            random.duration(.seconds(4), .seconds(12)),
            random.logUniform(.milliseconds(10), .milliseconds(400))
        )
    }

    /// Decides whether the next write may be forwarded to another node.
    mutating func forwards(unforwarded: Int) -> Bool { random.below(100) >= unforwarded }

    /// Records the outcome of a write.
    mutating func record(_ request: Request, _ outcome: ClientOutcome) {
        switch outcome {
        case .written(let outcome): record(request, outcome)
        case .unknown:
            if request.idempotencyKey != nil {
                pendingRetry = request
            } else {
                handleUnknownOutcome(about: request.operation)
            }
        case .refused: if request.idempotencyKey != nil, random.coinFlip() { pendingRetry = request }
        case .item, .items, .evaluated: break
        }
    }

    /// Records a write of any kind whose outcome is unknown.
    mutating func record(unknown request: RequestID) {
        Self.remember(request, in: &unknownRequests)
        shouldCancel = givesUpEarly || plan.writesPerThousand > 0 && random.happens(250_000)
    }

    /// Chooses a follow-up for a write without an idempotency key whose outcome is unknown.
    private mutating func handleUnknownOutcome(about operation: Store.Operation) {
        switch operation {
        case .coordinate(.act(let action)) where action.value is ArriveAtBarrier && random.happens(600_000):
            followUp = .send(operation)
        case .fenced(let fences, _) where random.happens(600_000): followUp = .release(fences[0])
        case .coordinate(.act(let action)) where action.value is any TaskAction && random.happens(600_000):
            guard action.value is CompleteTask || action.value is FailTask else { return }
            followUp = .send(operation)
        case .coordinate(.act(let action)) where action.value is CompletePart && random.happens(600_000):
            followUp = .send(operation)
        case .coordinate(.act(let action)) where action.value is LeaveGroup:
            switchMemberName()
            return
        default: return
        }
        shouldCancel = false
    }

    private mutating func record(_ request: Request, _ outcome: Outcome) {
        switch outcome {
        case .replayed(let outcome, _): record(request, outcome)
        case .coordinated(.lock(.granted(let grant))):
            Self.remember((grant.lock, grant.token), in: &held)
            Self.remember(Fence(grant.lock, token: grant.token), in: &fences)
            if random.happens(400_000) { followUp = .write }
        case .coordinated(.task(let outcome)): record(outcome)
        case .coordinated(.job(let outcome)): record(outcome)
        case .rejected(.coordination(.group(let rejection))): record(rejection)
        case .coordinated(.done(let result)):
            guard case .coordinate(.act(let action)) = request.operation.unfenced else { return }
            record(action.value, result.value)
        default: break
        }
    }

    private mutating func record(_ action: any Action, _ result: any ActionResult) {
        switch (action, result) {
        case (let receive as ReceiveMessages, let received as ReceivedMessages):
            for message in received.items {
                if let receipt = message.receipt { Self.remember((receive.queue, receipt), in: &receipts) }
            }
        case (_, BarrierOutcome.released):
            let barrier = (action as? ArriveAtBarrier)?.barrier ?? (action as? LeaveBarrier)?.barrier
            if let barrier, random.happens(700_000) { followUp = .leave(barrier) }
        case (_, let outcome as GroupOutcome): record(outcome)
        default: break
        }
    }

    static func remember<Element>(_ element: Element, in list: inout [Element]) {
        list.append(element)
        if list.count > 6 { list.removeFirst() }
    }

    // MARK: - Generating requests

    mutating func span() -> Int64 {
        random.logUniform(.milliseconds(100), plan.maxDuration).milliseconds
    }

    /// Returns the maximum duration half of the time, and otherwise a random one.
    mutating func longSpan() -> Int64 { random.coinFlip() ? longestSpan : span() }

    var longestSpan: Int64 { plan.maxDuration.milliseconds }

    mutating func uniqueName() -> String {
        counter += 1
        return "c\(client).\(counter)"
    }

    mutating func leaseID() -> String { "L\(random.below(plan.leases))" }

    mutating func key() -> [UInt8] { [Self.keyPrefix] + Array("\(random.below(3))".utf8) }

    private mutating func lease() -> Store.Operation {
        let id = leaseID()
        switch random.below(10) {
        case 0...3:
            var settings = LeaseSettings(
                id: id, timeToLive: span(), end: random.coinFlip() ? .delete : .release)
            if random.coinFlip() { settings.lockDelay = span() }
            return .act(GrantLease(settings))
        case 4...8:
            return .act(RenewLease(id: id, timeToLive: random.happens(200_000) ? span() : nil))
        default: return .act(RevokeLease(id: id))
        }
    }

    mutating func leasedPut() -> Store.Operation {
        let choice: LeaseChoice =
            switch random.below(10) {
            case 0...6: .existing(leaseID())
            case 7: .current
            default: .dedicated(milliseconds: span())
            }
        return .leasedPut(
            key: key(), value: Array(uniqueName().utf8), guard: random.happens(100_000) ? .absent : nil,
            returnPrevious: false, lease: choice)
    }

    private mutating func lockID() -> LockID {
        switch random.below(10) {
        case 0...6: LockID(.lock, "k\(random.below(plan.locks))")
        case 7...8: LockID(.semaphore, "s")
        default: LockID(.election, "e")
        }
    }

    private mutating func lockCommand() -> any LockAction {
        if let current = held.last, random.happens(450_000) {
            let chosen = random.happens(200_000) ? random.pick(held) : current
            switch random.below(10) {
            case 0...5:
                if !random.happens(100_000) { held.removeAll { $0.token == chosen.token } }
                return ReleaseLock(chosen.seat, token: chosen.token)
            case 6...8: return RenewLock(chosen.seat, token: chosen.token)
            case _ where chosen.seat.kind != .election: return RenewLock(chosen.seat, token: chosen.token)
            default: return ProclaimValue(chosen.seat, token: chosen.token, value: uniqueName())
            }
        }
        let lock = lockID()
        if lock.kind == .semaphore, random.happens(200_000) {
            return PutSemaphore(lock.name, permits: UInt64(random.number(in: 1...4)))
        }
        if random.happens(20_000) { return BreakLock(lock) }
        return AcquireLock(acquireRequest(lock))
    }

    private mutating func acquireRequest(_ lock: LockID) -> LockRequest {
        var request = LockRequest(lock, owner: uniqueName(), timeToLive: longSpan())
        switch lock.kind {
        case .lock: if random.coinFlip() { request.mode = .read }
        case .semaphore: request.permits = UInt64(random.number(in: 1...2))
        case .election: if random.happens(200_000) { request.priority = UInt64(random.below(3)) }
        }
        if random.happens(400_000) { request.lease = leaseID() }
        if random.happens(650_000) { request.wait = span() }
        return request
    }

    mutating func queue() -> any Action {
        let queue = "q\(random.below(plan.queues))"
        if let current = receipts.last, random.happens(400_000) {
            let chosen = random.happens(200_000) ? random.pick(receipts) : current
            switch random.below(10) {
            case 0...6:
                if !random.happens(200_000) { receipts.removeAll { $0.receipt == chosen.receipt } }
                return AcknowledgeMessage { ($0.queue, $0.receipt) = chosen }
            case 7:
                let delay = random.coinFlip() ? 0 : span()
                return RequeueMessage {
                    ($0.queue, $0.receipt, $0.delay) = (chosen.queue, chosen.receipt, delay)
                }
            default:
                let span = span()
                return ExtendMessage {
                    ($0.queue, $0.receipt, $0.visibility) = (chosen.queue, chosen.receipt, span)
                }
            }
        }
        switch random.below(20) {
        case 0...1:
            var put = PutQueue { $0.queue = queue }
            put.settings.visibility = span()
            put.settings.maximumAttempts = UInt32(random.number(in: 0...3))
            put.settings.deadLetter = random.happens(700_000) ? "dead" : nil
            return put
        case 2...10: return enqueue(queue)
        default:
            var receive = ReceiveMessages { $0.consumer = "c\(client)" }
            receive.queue = random.happens(100_000) ? "dead" : queue
            receive.maximum = random.number(in: 1...3)
            receive.visibility = random.coinFlip() ? span() : 0
            return receive
        }
    }

    private mutating func enqueue(_ queue: String) -> Enqueue {
        var enqueue = Enqueue { $0.queue = queue }
        enqueue.message.body = Array(uniqueName().utf8)
        if random.happens(150_000) { enqueue.message.delay = span() }
        if random.happens(150_000) { enqueue.message.dedupe = "d\(random.below(3))" }
        return enqueue
    }

    private mutating func receive() -> ReceiveMessages {
        let span = span()
        return ReceiveMessages { ($0.queue, $0.visibility) = ("q0", span) }
    }

    private mutating func idempotentRequest() -> Request {
        if let last = sent.last, random.happens(400_000) {
            var request = random.happens(300_000) ? random.pick(sent) : last
            // Sometimes change the fingerprint, to simulate a different request with the same idempotency
            // key. The store must reject it.
            if random.happens(100_000) { request.idempotencyKey?.fingerprint ^= 1 }
            return request
        }
        var operation: Store.Operation =
            switch random.below(12) {
            case 0...1: .increment(key: Self.counter, by: 1)
            case 2:
                .put(
                    key: key(), value: Array(uniqueName().utf8), guard: random.coinFlip() ? .absent : nil,
                    returnPrevious: false)
            case 3: .act(enqueue("q0"))
            case 4...6: .act(AcquireLock(acquireRequest(lockID())))
            case 7: .act(arrival())
            case 8: .act(AddTask(newTask()))
            case 9: .act(claimTasks())
            default: .act(receive())
            }
        if random.happens(200_000), let fence = fence() { operation = .fenced([fence], operation) }
        let request = Request(
            operation: operation,
            idempotencyKey: IdempotencyKey(key: uniqueName(), fingerprint: random.next()))
        Self.remember(request, in: &sent)
        return request
    }

    private mutating func cancel() -> RequestReference? {
        if let request = unknownRequests.last, random.happens(600_000) {
            return .id(random.happens(800_000) ? request : random.pick(unknownRequests))
        }
        // Cancel a request by its idempotency key: either the request that is about to be retried, or the
        // last one sent.
        guard let key = (random.happens(300_000) ? pendingRetry : sent.last)?.idempotencyKey?.key else {
            return nil
        }
        return .key(key, principal: "")
    }
}

extension OperationRecord {
    /// Whether the operation is excluded from the operation history that is checked for linearizability.
    var isOutsideHistory: Bool {
        guard case .write(let operation, _) = action else { return false }
        switch operation {
        case .coordinate, .leasedPut, .fenced: return true
        default: return idempotencyKey != nil
        }
    }
}

extension Store.Operation {
    /// The operation without its fencing token checks.
    var unfenced: Store.Operation {
        if case .fenced(_, let operation) = self { operation } else { self }
    }
}
