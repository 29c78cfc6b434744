import Consensus
import NodeCore
import Primitives
import Store

/// Leases, waits, lock delays, message delays and visibility timeouts never expire early. They are measured
/// in true time from the creation of the entry that started or renewed them (``TimedSpan``). A paused process
/// or a leader change may lengthen them but never shorten them.
final class NothingEndsEarly: LastingInvariant {
    static let name = "I37"
    static let promise =
        "No lease, wait, delay or visibility timeout expires early, given clocks that run at most 5 % fast."

    private struct Wait {
        var wait: Lasting
        var timeToLive: Int64
    }

    private var leases: [String: Lasting] = [:]
    private var waits: [RequestID: Wait] = [:]
    /// Waits at barriers.
    private var parties: [RequestID: Lasting] = [:]
    private var closed: [SeatName: Lasting] = [:]
    /// Keyed by message number.
    private var messages: [UInt64: Lasting] = [:]
    private var seats: [CoordinationGhost.Seat] = []

    func look(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ now: Moment
    ) throws(Violation) {
        if let outcome = applied.ownOutcome {
            try look(ghost, outcome, applied.request, now)
        }
        for case .settled(let request, .seat(let outcome)) in ghost.news {
            guard let known = waits.removeValue(forKey: request) else { continue }
            switch outcome {
            case .gaveUp(.held): try demand(known.wait, is: now, "the wait of \(request)")
            case .granted(let grant): try note(grant, timeToLive: known.timeToLive, now)
            default: break
            }
        }
        for case .settled(let request, .done(let result)) in ghost.news {
            guard let outcome = result.value as? BarrierOutcome else { continue }
            guard let known = parties.removeValue(forKey: request),
                case .coordinate(.timers) = ghost.command.operation
            else { continue }
            switch outcome {
            case .arrived: try demand(known, is: now, "the wait of \(request) at a barrier")
            case .left(_, let left, let all) where left < all:
                try demand(known, is: now, "the wait of \(request) to leave a barrier")
            default: break
            }
        }
        if case .coordinate(.timers(.fire)) = ghost.command.operation { try lookAtEnded(ghost, now) }
        let living = Set(ghost.leases.map(\.id))
        leases = leases.filter { living.contains($0.key) }
        seats = ghost.seats
    }

    private func look(
        _ ghost: CoordinationGhost, _ outcome: Outcome, _ request: RequestID, _ now: Moment
    ) throws(Violation) {
        switch (ghost.command.operation, outcome) {
        case (.leasedPut(_, _, _, _, .own(let milliseconds)), .put(let put)):
            if let id = put.lease { leases[id] = Lasting(since: now.made, milliseconds: milliseconds) }
        case (.coordinate(.act(let action)), .coordinated(.done(let result))):
            try look(action.value, result.value, request, ghost, now)
        case (.coordinate(.act(let action)), .coordinated(let outcome)):
            try look(action.value, outcome, request, now)
        case (.coordinate(.abandon(let other)), .coordinated(.abandoned(true))):
            waits[other] = nil
            parties[other] = nil
            messages = messages.filter { $0.value.request != other }
        default: break
        }
    }

    private func look(
        _ action: any Action, _ outcome: CoordinationOutcome, _ request: RequestID, _ now: Moment
    ) throws(Violation) {
        switch (action, outcome) {
        case (let grant as GrantLease, .lease(.granted(let lease))):
            leases[lease.id] = Lasting(since: now.made, milliseconds: grant.terms.timeToLive)
        case (let renew as RenewLease, .lease(.renewed)):
            leases[renew.id]?.since = now.made
            if let timeToLive = renew.timeToLive { leases[renew.id]?.milliseconds = timeToLive }
        case (let register as RegisterWorker, .task(.registered(let worker, _))):
            leases[worker.lease] = Lasting(since: now.made, milliseconds: register.timeToLive)
        case (let register as RegisterParticipant, .participant(.registered(let participant, _, _))):
            leases[participant.lease] = Lasting(since: now.made, milliseconds: register.timeToLive)
        case (let acquire as AcquireLock, .seat(.granted(let grant))):
            try note(grant, timeToLive: acquire.request.timeToLive, now)
        case (let acquire as AcquireLock, .seat(.waiting)):
            waits[request] = Wait(
                wait: Lasting(since: now.made, milliseconds: acquire.request.wait),
                timeToLive: acquire.request.timeToLive)
        case (is RenewLock, .seat(.renewed(let grant))): leases[grant.lease.id]?.since = now.made
        case (let broken as BreakLock, _): closed[broken.seat] = nil
        default: break
        }
    }

    /// Records a lock grant and checks the lock delay.
    private func note(_ grant: SeatGrant, timeToLive: Int64, _ now: Moment) throws(Violation) {
        if grant.lease.isPrivate {
            leases[grant.lease.id] = Lasting(since: now.made, milliseconds: timeToLive)
        }
        guard let delay = closed[grant.seat], delay.mode == .write || grant.mode == .write else { return }
        try demand(delay, is: now, "the delay of \(grant.seat)")
        closed[grant.seat] = nil
    }

    private func look(
        _ action: any Action, _ result: any ActionResult, _ request: RequestID, _ ghost: CoordinationGhost,
        _ now: Moment
    ) throws(Violation) {
        switch (action, result) {
        case (let asked as Enqueue, let new as EnqueuedMessage) where new.isNew && asked.message.delay > 0:
            messages[new.id.number] = Lasting(since: now.made, milliseconds: asked.message.delay)
        case (let asked as ReceiveMessages, let received as ReceivedMessages):
            let usual = ghost.queues.first { $0.name == asked.queue }?.settings.visibility ?? 0
            for message in received.items {
                guard let receipt = message.receipt else { continue }
                if let last = messages[receipt.message] {
                    try demand(last, is: now, "the delay or visibility timeout of message \(message.id)")
                }
                messages[receipt.message] = Lasting(
                    since: now.made, milliseconds: asked.visibility > 0 ? asked.visibility : usual,
                    request: request)
            }
        case (let asked as ArriveAtBarrier, _) where result.isWaiting:
            parties[request] = Lasting(since: now.made, milliseconds: asked.arrival.wait)
        case (let asked as LeaveBarrier, _) where result.isWaiting:
            parties[request] = Lasting(since: now.made, milliseconds: asked.wait)
        case (let asked as ExtendMessage, _):
            messages[asked.receipt.message]?.since = now.made
            messages[asked.receipt.message]?.milliseconds = asked.visibility
        case (let asked as AcknowledgeMessage, _): messages[asked.receipt.message] = nil
        case (let asked as ReturnMessage, _):
            messages[asked.receipt.message] = Lasting(since: now.made, milliseconds: asked.delay)
        default: break
        }
    }

    /// Checks the leases that a timer firing expired.
    private func lookAtEnded(_ ghost: CoordinationGhost, _ now: Moment) throws(Violation) {
        let living = Set(ghost.leases.map(\.id))
        for (id, lasting) in leases.sorted(by: { $0.key < $1.key }) where !living.contains(id) {
            try demand(lasting, is: now, "lease \(id)")
        }
        for seat in seats where seat.state.seat.kind != .semaphore {
            for hold in seat.holders where hold.lease.terms.lockDelay > 0 && !living.contains(hold.lease.id) {
                var delay = Lasting(since: now.made, milliseconds: hold.lease.terms.lockDelay)
                delay.mode = hold.mode
                if let old = closed[seat.state.seat] {
                    if hold.mode == .read { delay.mode = old.mode }
                    // An earlier delay may already have ended.
                    delay.mode = seat.state.delay == nil ? hold.mode : delay.mode
                }
                closed[seat.state.seat] = delay
            }
        }
    }
}
