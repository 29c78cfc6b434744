import Primitives
import Store

/// Generates a client's requests for leases, locks, queues, tasks and idempotency keys, and tracks their
/// outcomes. It has its own random stream.
struct CoordinationClient: Sendable {
    /// A write with its optional idempotency key.
    struct Asked: Sendable {
        var operation: Store.Operation
        var once: OnceKey?
    }

    /// A request that a client sends soon after a response.
    enum FollowUp: Sendable {
        /// Send a fenced write.
        case write
        /// Leave the barrier with this name.
        case leave(String)
        /// Release the lock that fenced a write, although the write may still be in flight.
        case release(Fence)
        /// Continue with a claimed task.
        case goOn
        /// Continue with a claimed job part.
        case workOnPart
        /// Send this operation, which may be a retry after an unknown outcome.
        case say(Store.Operation)
        /// Remove the messages that the client has seen.
        case take
    }

    /// The first byte of all keys that this client uses. No other key begins with it, so histories can
    /// exclude them.
    static let keyStart = UInt8(ascii: "x")
    /// The key of the shared counter.
    static let counter = [keyStart] + Array("n".utf8)

    let client: Int
    private let plan: CoordinationPlan
    var random: SeededGenerator
    private var counter = 0
    /// The locks that the client believes it holds, newest last.
    private(set) var held: [(seat: SeatName, token: UInt64)] = []
    /// The fencing tokens recently granted, newest last. The client also writes with stale ones.
    private(set) var fences: [Fence] = []
    /// The receipts of received messages, newest last.
    private var receipts: [(queue: String, receipt: Receipt)] = []
    /// The requests sent with an idempotency key, newest last.
    private var sent: [Asked] = []
    /// The request to retry, because it was rejected or its outcome is unknown.
    private var again: Asked?
    /// The follow-up to the last response.
    var followUp: FollowUp?
    var work = WorkMemory()
    /// The requests whose outcome is unknown.
    private var lost: [RequestID] = []
    /// Whether the client should cancel the last request with an unknown outcome.
    private var isToCancel = false
    /// Whether the client gives up early on its current request.
    private var isHasty = false

    init(client: Int, plan: CoordinationPlan, seed: UInt64) {
        self.client = client
        self.plan = plan
        random = SeededGenerator(seed: seed)
    }

    /// Returns the next write, or nil if it should be an ordinary key-value write.
    mutating func next() -> Asked? {
        guard plan.share > 0 else { return nil }
        if let asked = nextAtOnce() { return asked }
        guard random.below(1000) < plan.share else { return nil }
        let isInFocus = plan.focus != nil && random.chance(600_000)
        switch isInFocus ? plan.focus ?? .leases : random.pick(Self.topics) {
        case .leases: return Asked(operation: random.chance(650_000) ? lease() : leasedPut())
        // Locks need leases, so create some.
        case .seats:
            return Asked(operation: random.chance(200_000) ? lease() : .act(seat()))
        case .queues: return Asked(operation: .act(queue()))
        case .outcomes:
            guard random.chance(200_000), let request = cancel() else { return once() }
            return Asked(operation: .coordinate(.cancel(request)))
        case .fences: return Asked(operation: fenced())
        case .barriers: return Asked(operation: .act(barrier()))
        case .tasks:
            return Asked(operation: .act(random.chance(200_000) ? schedule() : task()))
        case .messages: return Asked(operation: .act(participate()))
        case .groups: return Asked(operation: .act(groupAction()))
        case .jobs: return Asked(operation: .act(jobAction()))
        }
    }

    /// The topics, each repeated according to its weight.
    private static let topics: [CoordinationTopic] = [
        (CoordinationTopic.leases, 6), (.seats, 7), (.queues, 5), (.outcomes, 6), (.fences, 3),
        (.barriers, 4), (.tasks, 6), (.messages, 2), (.groups, 2), (.jobs, 2),
    ].flatMap { Array(repeating: $0, count: $1) }

    /// Whether the client has a request to send soon, before any other.
    var isInHurry: Bool { isToCancel || again != nil || followUp != nil }

    /// Returns the request that must be sent before any other, if there is one.
    mutating func nextAtOnce() -> Asked? {
        if isToCancel, let request = lost.last {
            isToCancel = false
            return Asked(operation: .coordinate(.cancel(.id(request))))
        }
        if let again, random.chance(600_000) {
            self.again = nil
            return again
        }
        guard let next = followUp, random.chance(700_000) else { return nil }
        followUp = nil
        switch next {
        case .write: return Asked(operation: fenced())
        case .leave(let barrier): return Asked(operation: .act(leave(barrier)))
        case .release(let fence):
            return Asked(operation: .act(ReleaseLock(fence.seat, token: fence.token)))
        case .goOn: return Asked(operation: .act(goOn()))
        case .workOnPart: return Asked(operation: .act(workOnPart()))
        case .say(let operation): return Asked(operation: operation)
        case .take: return take().map { Asked(operation: .act($0)) }
        }
    }

    /// Decides whether the client gives up on this write early, and if so returns a long node timeout and a
    /// short client timeout. The client then cancels the write, which may reach the log much later.
    mutating func haste(with action: ClientAction) -> (timeout: Instant.Span, givesUp: Instant.Span)? {
        isHasty = false
        guard plan.haste > 0, case .write(let operation, _) = action else { return nil }
        if case .coordinate(.cancel) = operation { return nil }
        // Late writes are what fencing tokens protect against, so make them more likely.
        let isFenced = if case .fenced = operation { true } else { false }
        isHasty = plan.share > 0 && random.below(1000) < plan.haste * (isFenced ? 4 : 1)
        guard isHasty else { return nil }
        return (
            random.span(.seconds(4), .seconds(12)), random.magnitude(.milliseconds(10), .milliseconds(400))
        )
    }

    /// Decides whether the next write may be forwarded to another node.
    mutating func forwards(unforwarded: Int) -> Bool { random.below(100) >= unforwarded }

    /// Records the outcome of a write.
    mutating func learn(_ asked: Asked, _ outcome: ClientOutcome) {
        switch outcome {
        case .written(let outcome): learn(asked, outcome)
        case .unknown:
            if asked.once != nil { again = asked } else { wonder(about: asked.operation) }
        case .refused: if asked.once != nil, random.coin() { again = asked }
        case .item, .items, .evaluated: break
        }
    }

    /// Records a write of any kind whose outcome is unknown.
    mutating func note(lost request: RequestID) {
        Self.note(request, in: &lost)
        isToCancel = isHasty || plan.share > 0 && random.chance(250_000)
    }

    /// Chooses a follow-up for a write without an idempotency key whose outcome is unknown.
    private mutating func wonder(about operation: Store.Operation) {
        switch operation {
        case .coordinate(.act(let action)) where action.value is ArriveAtBarrier && random.chance(600_000):
            followUp = .say(operation)
        case .fenced(let fences, _) where random.chance(600_000): followUp = .release(fences[0])
        case .coordinate(.act(let action)) where action.value is any TaskAction && random.chance(600_000):
            guard action.value is CompleteTask || action.value is FailTask else { return }
            followUp = .say(operation)
        case .coordinate(.act(let action)) where action.value is CompletePart && random.chance(600_000):
            followUp = .say(operation)
        case .coordinate(.act(let action)) where action.value is LeaveGroup:
            loseName()
            return
        default: return
        }
        isToCancel = false
    }

    private mutating func learn(_ asked: Asked, _ outcome: Outcome) {
        switch outcome {
        case .replayed(let outcome, _): learn(asked, outcome)
        case .coordinated(.seat(.granted(let grant))):
            Self.note((grant.seat, grant.token), in: &held)
            Self.note(Fence(grant.seat, token: grant.token), in: &fences)
            if random.chance(400_000) { followUp = .write }
        case .coordinated(.task(let outcome)): learn(outcome)
        case .coordinated(.job(let outcome)): learn(outcome)
        case .refused(.coordination(.group(let refusal))): learn(refusal)
        case .coordinated(.done(let result)):
            guard case .coordinate(.act(let action)) = asked.operation.unfenced else { return }
            learn(action.value, result.value)
        default: break
        }
    }

    private mutating func learn(_ action: any Action, _ result: any ActionResult) {
        switch (action, result) {
        case (let receive as ReceiveMessages, let received as ReceivedMessages):
            for message in received.items {
                if let receipt = message.receipt { Self.note((receive.queue, receipt), in: &receipts) }
            }
        case (_, BarrierOutcome.released):
            let barrier = (action as? ArriveAtBarrier)?.barrier ?? (action as? LeaveBarrier)?.barrier
            if let barrier, random.chance(700_000) { followUp = .leave(barrier) }
        case (_, let outcome as GroupOutcome): learn(outcome)
        default: break
        }
    }

    static func note<Element>(_ element: Element, in list: inout [Element]) {
        list.append(element)
        if list.count > 6 { list.removeFirst() }
    }

    // MARK: - Generating requests

    mutating func span() -> Int64 {
        random.magnitude(.milliseconds(100), plan.longest).milliseconds
    }

    /// Returns the maximum duration half of the time, and otherwise a random one.
    mutating func longSpan() -> Int64 { random.coin() ? longestSpan : span() }

    var longestSpan: Int64 { plan.longest.milliseconds }

    mutating func name() -> String {
        counter += 1
        return "c\(client).\(counter)"
    }

    mutating func leaseID() -> String { "L\(random.below(plan.leases))" }

    mutating func key() -> [UInt8] { [Self.keyStart] + Array("\(random.below(3))".utf8) }

    private mutating func lease() -> Store.Operation {
        let id = leaseID()
        switch random.below(10) {
        case 0...3:
            var terms = LeaseTerms(id: id, timeToLive: span(), end: random.coin() ? .delete : .release)
            if random.coin() { terms.lockDelay = span() }
            return .act(GrantLease(terms))
        case 4...8:
            return .act(RenewLease(id: id, timeToLive: random.chance(200_000) ? span() : nil))
        default: return .act(RevokeLease(id: id))
        }
    }

    mutating func leasedPut() -> Store.Operation {
        let choice: LeaseChoice =
            switch random.below(10) {
            case 0...6: .existing(leaseID())
            case 7: .kept
            default: .own(milliseconds: span())
            }
        return .leasedPut(
            key: key(), value: Array(name().utf8), guard: random.chance(100_000) ? .absent : nil,
            returnPrevious: false, lease: choice)
    }

    private mutating func seatName() -> SeatName {
        switch random.below(10) {
        case 0...6: SeatName(.lock, "k\(random.below(plan.locks))")
        case 7...8: SeatName(.semaphore, "s")
        default: SeatName(.election, "e")
        }
    }

    private mutating func seat() -> any LockAction {
        if let mine = held.last, random.chance(450_000) {
            let chosen = random.chance(200_000) ? random.pick(held) : mine
            switch random.below(10) {
            case 0...5:
                if !random.chance(100_000) { held.removeAll { $0.token == chosen.token } }
                return ReleaseLock(chosen.seat, token: chosen.token)
            case 6...8: return RenewLock(chosen.seat, token: chosen.token)
            case _ where chosen.seat.kind != .election: return RenewLock(chosen.seat, token: chosen.token)
            default: return ProclaimValue(chosen.seat, token: chosen.token, value: name())
            }
        }
        let seat = seatName()
        if seat.kind == .semaphore, random.chance(200_000) {
            return PutSemaphore(seat.name, permits: UInt64(random.number(in: 1...4)))
        }
        if random.chance(20_000) { return BreakLock(seat) }
        return AcquireLock(claimRequest(seat))
    }

    private mutating func claimRequest(_ seat: SeatName) -> SeatRequest {
        var request = SeatRequest(seat, owner: name(), timeToLive: longSpan())
        switch seat.kind {
        case .lock: if random.coin() { request.mode = .read }
        case .semaphore: request.permits = UInt64(random.number(in: 1...2))
        case .election: if random.chance(200_000) { request.priority = UInt64(random.below(3)) }
        }
        if random.chance(400_000) { request.lease = leaseID() }
        if random.chance(650_000) { request.wait = span() }
        return request
    }

    mutating func queue() -> any Action {
        let queue = "q\(random.below(plan.queues))"
        if let mine = receipts.last, random.chance(400_000) {
            let chosen = random.chance(200_000) ? random.pick(receipts) : mine
            switch random.below(10) {
            case 0...6:
                if !random.chance(200_000) { receipts.removeAll { $0.receipt == chosen.receipt } }
                return AcknowledgeMessage { ($0.queue, $0.receipt) = chosen }
            case 7:
                let delay = random.coin() ? 0 : span()
                return ReturnMessage {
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
            put.settings.deadLetter = random.chance(700_000) ? "dead" : nil
            return put
        case 2...10: return enqueue(queue)
        default:
            var receive = ReceiveMessages { $0.consumer = "c\(client)" }
            receive.queue = random.chance(100_000) ? "dead" : queue
            receive.maximum = random.number(in: 1...3)
            receive.visibility = random.coin() ? span() : 0
            return receive
        }
    }

    private mutating func enqueue(_ queue: String) -> Enqueue {
        var enqueue = Enqueue { $0.queue = queue }
        enqueue.message.body = Array(name().utf8)
        if random.chance(150_000) { enqueue.message.delay = span() }
        if random.chance(150_000) { enqueue.message.dedupe = "d\(random.below(3))" }
        return enqueue
    }

    private mutating func receive() -> ReceiveMessages {
        let span = span()
        return ReceiveMessages { ($0.queue, $0.visibility) = ("q0", span) }
    }

    private mutating func once() -> Asked {
        if let last = sent.last, random.chance(400_000) {
            var asked = random.chance(300_000) ? random.pick(sent) : last
            // A different request with the same key must be rejected.
            if random.chance(100_000) { asked.once?.fingerprint ^= 1 }
            return asked
        }
        var operation: Store.Operation =
            switch random.below(12) {
            case 0...1: .increment(key: Self.counter, by: 1)
            case 2:
                .put(
                    key: key(), value: Array(name().utf8), guard: random.coin() ? .absent : nil,
                    returnPrevious: false)
            case 3: .act(enqueue("q0"))
            case 4...6: .act(AcquireLock(claimRequest(seatName())))
            case 7: .act(arrival())
            case 8: .act(AddTask(newTask()))
            case 9: .act(claimTasks())
            default: .act(receive())
            }
        if random.chance(200_000), let fence = fence() { operation = .fenced([fence], operation) }
        let asked = Asked(operation: operation, once: OnceKey(key: name(), fingerprint: random.next()))
        Self.note(asked, in: &sent)
        return asked
    }

    private mutating func cancel() -> RequestName? {
        if let request = lost.last, random.chance(600_000) {
            return .id(random.chance(800_000) ? request : random.pick(lost))
        }
        // Cancel by an idempotency key that is about to be retried or was already used.
        guard let key = (random.chance(300_000) ? again : sent.last)?.once?.key else { return nil }
        return .key(key, principal: "")
    }
}

extension OperationRecord {
    /// Whether the operation is excluded from the recorded history.
    var isApart: Bool {
        guard case .write(let operation, _) = action else { return false }
        switch operation {
        case .coordinate, .leasedPut, .fenced: return true
        default: return once != nil
        }
    }
}

extension Store.Operation {
    /// The operation without its fences.
    var unfenced: Store.Operation {
        if case .fenced(_, let operation) = self { operation } else { self }
    }
}
