import Consensus
import Primitives
import Replication
import Store

/// Leases, waits, lock delays, message delays and visibility timeouts never expire early. Each is measured in
/// the simulator's true time, from the creation of the log entry that started or renewed it (``TimedSpan``).
/// A paused process or a leader change may delay an expiry but never bring it forward.
final class NoEarlyExpiry: DurationInvariant {
    static let name = "I37"
    static let summary =
        "No lease, wait, delay or visibility timeout expires early, given clocks that run at most 5 % fast."

    private struct Wait {
        var wait: TimedSpan
        var timeToLive: Int64
    }

    private var leases: [String: TimedSpan] = [:]
    private var waits: [RequestID: Wait] = [:]
    /// Waits at barriers.
    private var parties: [RequestID: TimedSpan] = [:]
    private var lockDelays: [LockID: TimedSpan] = [:]
    /// The delay or visibility timeout of each queue message, by message number.
    private var messages: [UInt64: TimedSpan] = [:]
    private var locks: [CoordinationGhost.LockSnapshot] = []

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: EntryTime
    ) throws(Violation) {
        if let outcome = applied.ownOutcome {
            try check(ghost, outcome, applied.request, now)
        }
        for case .settled(let request, .lock(let outcome)) in ghost.notifications {
            guard let known = waits.removeValue(forKey: request) else { continue }
            switch outcome {
            case .waitFailed(.held):
                try require(known.wait, elapsedAt: now, "the lock wait of request \(request)")
            case .waitFailed(.waiterExpired):
                try require(
                    TimedSpan(since: known.wait.since, milliseconds: WaiterLease.minRetention),
                    elapsedAt: now,
                    "the place of request \(request) in a lock's queue")
            case .granted(let grant): try record(grant, timeToLive: known.timeToLive, now)
            default: break
            }
        }
        for case .settled(let request, .done(let result)) in ghost.notifications {
            guard let outcome = result.value as? BarrierOutcome else { continue }
            guard let known = parties.removeValue(forKey: request),
                case .coordinate(.timers) = ghost.command.operation
            else { continue }
            switch outcome {
            case .arrived: try require(known, elapsedAt: now, "the wait of request \(request) at a barrier")
            case .withdrawn:
                let milliseconds: Int64 = min(known.milliseconds, WaiterLease.arrivalLifetime)
                try require(
                    TimedSpan(since: known.since, milliseconds: milliseconds), elapsedAt: now,
                    "the arrival of request \(request) at a barrier")
            case .left(_, let left, let all) where left < all:
                try require(known, elapsedAt: now, "the wait of request \(request) to leave a barrier")
            default: break
            }
        }
        if case .coordinate(.timers(.fire)) = ghost.command.operation { try checkExpiredLeases(ghost, now) }
        let liveLeases = Set(ghost.leases.map(\.id))
        leases = leases.filter { liveLeases.contains($0.key) }
        locks = ghost.locks
    }

    private func check(
        _ ghost: CoordinationGhost, _ outcome: Outcome, _ request: RequestID, _ now: EntryTime
    ) throws(Violation) {
        switch (ghost.command.operation, outcome) {
        case (.leasedPut(_, _, _, _, .dedicated(let milliseconds)), .put(let put)):
            if let id = put.lease { leases[id] = TimedSpan(since: now.createdAt, milliseconds: milliseconds) }
        case (.coordinate(.act(let action)), .coordinated(.done(let result))):
            try check(action.value, result.value, request, ghost, now)
        case (.coordinate(.act(let action)), .coordinated(let outcome)):
            try check(action.value, outcome, request, now)
        case (.coordinate(.abandon(let other)), .coordinated(.abandoned(true))):
            waits[other] = nil
            parties[other] = nil
            messages = messages.filter { $0.value.request != other }
        default: break
        }
    }

    private func check(
        _ action: any Action, _ outcome: CoordinationOutcome, _ request: RequestID, _ now: EntryTime
    ) throws(Violation) {
        switch (action, outcome) {
        case (let grant as GrantLease, .lease(.granted(let lease))):
            leases[lease.id] = TimedSpan(since: now.createdAt, milliseconds: grant.terms.timeToLive)
        case (let renew as RenewLease, .lease(.renewed)):
            leases[renew.id]?.since = now.createdAt
            if let timeToLive = renew.timeToLive { leases[renew.id]?.milliseconds = timeToLive }
        case (let register as RegisterWorker, .task(.registered(let worker, _))):
            leases[worker.lease] = TimedSpan(since: now.createdAt, milliseconds: register.timeToLive)
        case (let register as RegisterParticipant, .participant(.registered(let participant, _, _))):
            leases[participant.lease] = TimedSpan(since: now.createdAt, milliseconds: register.timeToLive)
        case (let acquire as AcquireLock, .lock(.granted(let grant))):
            try record(grant, timeToLive: acquire.request.timeToLive, now)
        case (let acquire as AcquireLock, .lock(.waiting)):
            waits[request] = Wait(
                wait: TimedSpan(since: now.createdAt, milliseconds: acquire.request.wait),
                timeToLive: acquire.request.timeToLive)
        case (is RenewLock, .lock(.renewed(let grant))): leases[grant.lease.id]?.since = now.createdAt
        case (let broken as BreakLock, _): lockDelays[broken.lock] = nil
        default: break
        }
    }

    /// Records a lock grant and checks the lock delay.
    private func record(_ grant: LockGrant, timeToLive: Int64, _ now: EntryTime) throws(Violation) {
        if grant.lease.isPrivate {
            leases[grant.lease.id] = TimedSpan(since: now.createdAt, milliseconds: timeToLive)
        }
        guard let delay = lockDelays[grant.lock], delay.mode == .write || grant.mode == .write else { return }
        try require(delay, elapsedAt: now, "the lock delay of \(grant.lock)")
        lockDelays[grant.lock] = nil
    }

    private func check(
        _ action: any Action, _ result: any ActionResult, _ request: RequestID, _ ghost: CoordinationGhost,
        _ now: EntryTime
    ) throws(Violation) {
        switch (action, result) {
        case (let command as Enqueue, let new as EnqueuedMessage)
        where new.isNew && command.message.delay > 0:
            messages[new.id.number] = TimedSpan(since: now.createdAt, milliseconds: command.message.delay)
        case (let command as ReceiveMessages, let received as ReceivedMessages):
            let usual = ghost.queues.first { $0.name == command.queue }?.settings.visibility ?? 0
            for message in received.items {
                guard let receipt = message.receipt else { continue }
                if let last = messages[receipt.message] {
                    try require(
                        last, elapsedAt: now, "the delay or visibility timeout of message \(message.id)")
                }
                messages[receipt.message] = TimedSpan(
                    since: now.createdAt, milliseconds: command.visibility > 0 ? command.visibility : usual,
                    request: request)
            }
        case (let command as ArriveAtBarrier, _) where result.isWaiting:
            parties[request] = TimedSpan(since: now.createdAt, milliseconds: command.arrival.wait)
        case (let command as LeaveBarrier, _) where result.isWaiting:
            parties[request] = TimedSpan(since: now.createdAt, milliseconds: command.wait)
        case (let command as ExtendMessage, _):
            messages[command.receipt.message]?.since = now.createdAt
            messages[command.receipt.message]?.milliseconds = command.visibility
        case (let command as AcknowledgeMessage, _): messages[command.receipt.message] = nil
        case (let command as RequeueMessage, _):
            messages[command.receipt.message] = TimedSpan(since: now.createdAt, milliseconds: command.delay)
        default: break
        }
    }

    /// Checks that the leases which a timer command expired did not expire early.
    private func checkExpiredLeases(_ ghost: CoordinationGhost, _ now: EntryTime) throws(Violation) {
        let liveLeases = Set(ghost.leases.map(\.id))
        for (id, span) in leases.sorted(by: { $0.key < $1.key }) where !liveLeases.contains(id) {
            try require(span, elapsedAt: now, "lease \(id)")
        }
        for lock in locks where lock.state.lock.kind != .semaphore {
            for hold in lock.holders
            where hold.lease.settings.lockDelay > 0 && !liveLeases.contains(hold.lease.id) {
                var delay = TimedSpan(since: now.createdAt, milliseconds: hold.lease.settings.lockDelay)
                delay.mode = hold.mode
                if let old = lockDelays[lock.state.lock] {
                    if hold.mode == .read { delay.mode = old.mode }
                    // If the store shows no active lock delay, any earlier delay has ended, so record this
                    // holder's lock mode instead of the earlier one.
                    delay.mode = lock.state.delay == nil ? hold.mode : delay.mode
                }
                lockDelays[lock.state.lock] = delay
            }
        }
    }
}
