import Consensus
import NodeCore
import Primitives
import Store

/// After every committed entry, leases, leased keys, lock holders and waiters match ``LockReferenceModel``. A
/// firing expires only the timers that it names, and not those renewed since. Everything attached to a lease
/// ends with it atomically. Exclusive locks have one holder, no waiter is skipped or lost, abandoned requests
/// hold nothing, and fencing tokens strictly increase.
final class HoldersByTheRules: CoordinationInvariant {
    static let name = "I42"
    static let promise =
        "Leases end on time together with everything attached; a lock has one writer or only readers, "
        + "an election has one leader, and permits are never exceeded; waiters are granted in log "
        + "order with increasing tokens."
    private var model = HoldingModel()
    private var lastToken: UInt64 = 0

    func judge(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        if applied.ownOutcome != nil { try follow(applied, ghost, term, index) }
        model.letIn()
        try compare(ghost, index)
    }

    // MARK: Applying the entry to the model

    private func follow(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ term: Term, _ index: LogIndex
    ) throws(Violation) {
        let outcome = applied.ownOutcome
        // A member may also be evicted for not releasing partitions in time; see I52.
        for case .stepped(.member(_, let member, _, _, .gone)) in ghost.news {
            model.remove("member \(member.worker)")
        }
        switch (ghost.command.operation, outcome) {
        case (.coordinate(.act(let action)), _): try follow(action.value, applied.request, outcome, index)
        case (.coordinate(.timers(.fire(let leader, let numbers))), _) where leader == term:
            model.fire(numbers)
        case (.coordinate(.abandon(let request)), _): model.abandon(request)
        case (.leasedPut(let key, _, _, _, let choice), .put(let put)?):
            switch choice {
            case .existing(let id): model.put(key, under: id)
            case .kept: model.put(key, under: model.keys[key] ?? nil)
            case .own:
                if let id = put.lease {
                    model.leases[id] = HoldingModel.Lease(isPrivate: true, deletes: true, lockDelay: 0)
                }
                model.put(key, under: put.lease)
            }
        case (.leasedPut(_, _, _, _, .existing(let id)), .refused(.coordination(.leaseNotFound))?):
            try demand(model.leases[id] == nil, "entry \(index) does not find lease \(id), which is live")
        case (.put(let key, _, _, _), .put?), (.increment(let key, _), .incremented?):
            if key.first == CoordinationClient.keyStart { model.put(key, under: nil) }
        case (.delete(let key, _, _, _), .deleted?):
            if key.first == CoordinationClient.keyStart { model.delete(key) }
        default: break
        }
    }

    private func follow(
        _ action: any Action, _ request: RequestID, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        switch (action, outcome) {
        case (let action as any LeaseAction, _): try follow(lease: action, outcome, index)
        case (let action as any LockAction, _): try follow(lock: action, request, outcome, index)
        case (let register as RegisterWorker, .coordinated(.task(.registered(let worker, isNew: true)))?):
            model.register("worker \(register.name)", under: worker.lease)
        case (let remove as RemoveWorker, _): model.remove("worker \(remove.name)")
        case (let register as RegisterParticipant, .coordinated(.participant(let outcome))?):
            if case .registered(let participant, _, isNew: true) = outcome {
                model.register("participant \(register.name)", under: participant.lease)
            }
        case (let remove as RemoveParticipant, _): model.remove("participant \(remove.name)")
        case (let join as JoinGroup, _):
            if case .joined(_, let lease, isNew: true)? = outcome?.given(GroupOutcome.self) {
                model.register("member \(join.worker)", under: lease.id)
            }
        default: break
        }
    }

    private func follow(
        lease action: any LeaseAction, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        let isApplied = outcome?.isCoordination ?? false
        switch (action, outcome) {
        case (let grant as GrantLease, .coordinated(.lease(.granted(let lease)))?):
            try demand(model.leases[lease.id] == nil, "entry \(index) grants \(lease.id) twice")
            model.leases[lease.id] = HoldingModel.Lease(
                isPrivate: false, deletes: grant.terms.end == .delete, lockDelay: grant.terms.lockDelay)
        case (let grant as GrantLease, _):
            let terms = grant.terms
            try demand(
                terms.id.map { model.leases[$0] != nil } ?? false, "entry \(index) does not grant \(terms)")
        case (let renew as RenewLease, .some):
            let (id, isRenewed) = (renew.id, isApplied)
            try demand(
                isRenewed == (model.leases[id] != nil),
                "entry \(index) \(isRenewed ? "renews" : "does not renew") lease \(id)")
        case (let revoke as RevokeLease, .some):
            let (id, isRevoked) = (revoke.id, isApplied)
            try demand(
                isRevoked == (model.leases[id] != nil),
                "entry \(index) \(isRevoked ? "revokes" : "does not revoke") lease \(id)")
            model.end(lease: id, hasExpired: false)
        default: break
        }
    }

    private func follow(
        lock action: any LockAction, _ request: RequestID, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        let seat = action.seat
        switch action {
        case let acquire as AcquireLock:
            let asked = acquire.request
            let verdict = model.acquire(asked, request)
            let told: HoldingModel.Verdict =
                switch outcome {
                case .coordinated(.seat(.granted)): .granted
                case .coordinated(.seat(.waiting)): .waiting
                default: .refused
                }
            try demand(
                told == verdict, "entry \(index), \(asked), resulted in \(told); expected \(verdict)")
        case let release as ReleaseLock:
            let token = release.token
            let isReleased = model.release(seat, token: token)
            guard case .coordinated(.seat(.released(let told)))? = outcome else {
                return try demand(!isReleased, "entry \(index) does not release \(seat) with token \(token)")
            }
            try demand(
                told == isReleased,
                "entry \(index) wrongly reports released = \(told) for \(seat) with token \(token)")
        case let renew as RenewLock:
            let isHeld = model.seats[seat]?.holders.contains { $0.token == renew.token } ?? false
            let isRenewed = if case .coordinated? = outcome { true } else { false }
            try demand(isHeld == isRenewed, "entry \(index), \(action): \(outcome.map { "\($0)" } ?? "")")
        case let put as PutSemaphore: model.seats[seat, default: HoldingModel.Seat()].permits = put.permits
        case is BreakLock: model.clear(seat)
        default: break
        }
    }

    // MARK: Comparing with the store

    private func compare(_ ghost: CoordinationGhost, _ index: LogIndex) throws(Violation) {
        for seat in ghost.seats { try compare(seat, index) }
        let known = Set(ghost.seats.map(\.state.seat))
        for (name, seat) in model.seats where !seat.isNothing && !known.contains(name) {
            throw violation("after entry \(index) the store lacks \(name); expected \(seat)")
        }
        let living = Set(ghost.leases.map(\.id))
        for (id, _) in model.leases where !living.contains(id) {
            throw violation("after entry \(index) lease \(id) is gone but should be live")
        }
        for lease in ghost.leases {
            try demand(
                model.leases[lease.id] != nil,
                "after entry \(index) lease \(lease.id) is live but should have ended")
            model.leases[lease.id]?.timer = lease.timer
        }
        try demand(
            ghost.keys == model.keys,
            "after entry \(index) the store has \(Self.words(ghost.keys)); expected \(Self.words(model.keys))"
        )
    }

    private func compare(_ seat: CoordinationGhost.Seat, _ index: LogIndex) throws(Violation) {
        let name = seat.state.seat
        guard var expected = model.seats[name] else {
            throw violation("after entry \(index) the store has \(seat.state); expected nothing")
        }
        try demand(
            name.kind == .semaphore || seat.holders.allSatisfy { $0.mode == .read }
                || seat.holders.count == 1,
            "after entry \(index) \(name) is held by \(seat.holders.map { "\($0.owner) (\($0.mode))" })")
        let (holders, waiters) = (seat.holders.map(\.owner), seat.waiters.map(\.owner))
        try demand(
            Set(holders) == Set(expected.holders.map(\.owner)) && holders.count == expected.holders.count,
            "after entry \(index) \(name) is held by \(holders); expected "
                + "\(expected.holders.map(\.owner))")
        try demand(
            waiters == expected.queue.map(\.owner),
            "after entry \(index) \(waiters) wait for \(name); expected \(expected.queue.map(\.owner))")
        try demand(
            (seat.state.delay == nil) == (expected.delay == nil) && seat.state.permits == expected.permits,
            "after entry \(index) the store has \(seat.state); expected \(expected)")
        expected.delay = seat.state.delay
        for waiter in seat.waiters {
            if let place = expected.waiters.firstIndex(where: { $0.owner == waiter.owner }) {
                expected.waiters[place].timer = waiter.timer
            }
        }
        for place in expected.holders.indices where expected.holders[place].token == 0 {
            guard let grant = seat.holders.first(where: { $0.owner == expected.holders[place].owner }) else {
                continue
            }
            try demand(
                grant.token > lastToken,
                "entry \(index) issues token \(grant.token) for \(name) after \(lastToken)")
            lastToken = grant.token
            expected.holders[place].token = grant.token
            if expected.holders[place].lease == nil {
                expected.holders[place].lease = grant.lease.id
                model.leases[grant.lease.id] = HoldingModel.Lease(
                    isPrivate: true, deletes: true, lockDelay: 0)
            }
            try demand(
                expected.holders[place].lease == grant.lease.id,
                "entry \(index) grants \(name) under the wrong lease, \(grant.lease.id)")
        }
        model.seats[name] = expected
    }

    private static func words(_ keys: [[UInt8]: String?]) -> String {
        keys.map { "\(String(decoding: $0.key, as: UTF8.self)) under \($0.value ?? "nothing")" }.sorted()
            .joined(separator: ", ")
    }
}
