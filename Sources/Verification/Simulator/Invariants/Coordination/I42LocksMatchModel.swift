import Consensus
import Primitives
import Replication
import Store

/// After every committed entry, leases, leased keys, lock holders and waiters match ``LockReferenceModel``. A
/// timer command expires only the timers that it names, and skips any that were renewed after it was
/// proposed. Everything attached to a lease ends atomically with the lease. Exclusive locks have one holder,
/// no waiter is skipped or lost, abandoned requests hold nothing, and fencing tokens strictly increase.
final class LocksMatchModel: CoordinationInvariant {
    static let name = "I42"
    static let summary =
        "A lease ends on time, together with everything attached to it. A lock has one writer or only "
        + "readers, an election has one leader, and a semaphore never exceeds its permits. Waiters "
        + "are granted in log order with increasing fencing tokens."
    private var model = LockReferenceModel()
    private var lastToken: UInt64 = 0

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term: Term, _ index: LogIndex
    ) throws(Violation) {
        if applied.ownOutcome != nil { try apply(applied, ghost, term, index) }
        model.grantWaiters(at: ghost.time)
        try compare(ghost, index)
    }

    // MARK: Applying the entry to the model

    private func apply(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, _ term: Term, _ index: LogIndex
    ) throws(Violation) {
        let outcome = applied.ownOutcome
        // A group member may also be evicted for not releasing its partitions in time; see invariant I52.
        for case .transitioned(.member(_, let member, _, _, .gone)) in ghost.notifications {
            model.remove("member \(member.worker)")
        }
        switch (ghost.command.operation, outcome) {
        case (.coordinate(.act(let action)), _): try apply(action.value, applied.request, outcome, index)
        case (.coordinate(.timers(.fire(let leader, let numbers))), _) where leader == term:
            model.fire(numbers)
        case (.coordinate(.abandon(let request)), _): model.abandon(request)
        case (.leasedPut(let key, _, _, _, let choice), .put(let put)?):
            switch choice {
            case .existing(let id): model.put(key, under: id)
            case .current: model.put(key, under: model.keys[key] ?? nil)
            case .dedicated:
                if let id = put.lease {
                    model.leases[id] = LockReferenceModel.Lease(isPrivate: true, deletes: true, lockDelay: 0)
                }
                model.put(key, under: put.lease)
            }
        case (.leasedPut(_, _, _, _, .existing(let id)), .rejected(.coordination(.leaseNotFound))?):
            try require(
                model.leases[id] == nil,
                "entry \(index) was rejected with lease not found, but lease \(id) is live")
        case (.increment(let key, _), .incremented?) where ghost.level >= FormatLevel(6):
            if key.first == CoordinationClient.keyPrefix { model.put(key, under: model.keys[key] ?? nil) }
        case (.put(let key, _, _, _), .put?), (.increment(let key, _), .incremented?):
            if key.first == CoordinationClient.keyPrefix { model.put(key, under: nil) }
        case (.delete(let key, _, _, _), .deleted?):
            if key.first == CoordinationClient.keyPrefix { model.delete(key) }
        default: break
        }
    }

    private func apply(
        _ action: any Action, _ request: RequestID, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        switch (action, outcome) {
        case (let action as any LeaseAction, _): try apply(lease: action, outcome, index)
        case (let action as any LockAction, _): try apply(lock: action, request, outcome, index)
        case (let register as RegisterWorker, .coordinated(.task(.registered(let worker, isNew: true)))?):
            model.register("worker \(register.name)", under: worker.lease)
        case (let remove as RemoveWorker, _): model.remove("worker \(remove.name)")
        case (let register as RegisterParticipant, .coordinated(.participant(let outcome))?):
            if case .registered(let participant, _, isNew: true) = outcome {
                model.register("participant \(register.name)", under: participant.lease)
            }
        case (let remove as RemoveParticipant, _): model.remove("participant \(remove.name)")
        case (let join as JoinGroup, _):
            if case .joined(_, let lease, isNew: true)? = outcome?.output(GroupOutcome.self) {
                model.register("member \(join.worker)", under: lease.id)
            }
        default: break
        }
    }

    private func apply(
        lease action: any LeaseAction, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        let isApplied = outcome?.isCoordination ?? false
        switch (action, outcome) {
        case (let grant as GrantLease, .coordinated(.lease(.granted(let lease)))?):
            try require(
                model.leases[lease.id] == nil, "entry \(index) grants lease \(lease.id), which already exists"
            )
            model.leases[lease.id] = LockReferenceModel.Lease(
                isPrivate: false, deletes: grant.terms.end == .delete, lockDelay: grant.terms.lockDelay)
        case (let grant as GrantLease, _):
            let terms = grant.terms
            try require(
                terms.id.map { model.leases[$0] != nil } ?? false,
                "entry \(index) should have granted a lease but did not; the request was \(terms)")
        case (let renew as RenewLease, .some):
            let (id, isRenewed) = (renew.id, isApplied)
            try require(
                isRenewed == (model.leases[id] != nil),
                """
                entry \(index) \(isRenewed ? "renews" : "does not renew") lease \(id), but the reference \
                model expects the opposite
                """
            )
        case (let revoke as RevokeLease, .some):
            let (id, isRevoked) = (revoke.id, isApplied)
            try require(
                isRevoked == (model.leases[id] != nil),
                """
                entry \(index) \(isRevoked ? "revokes" : "does not revoke") lease \(id), but the reference \
                model expects the opposite
                """
            )
            model.end(lease: id, hasExpired: false)
        default: break
        }
    }

    private func apply(
        lock action: any LockAction, _ request: RequestID, _ outcome: Outcome?, _ index: LogIndex
    ) throws(Violation) {
        let lock = action.lock
        switch action {
        case let acquire as AcquireLock:
            let acquisition = acquire.request
            let verdict = model.acquire(acquisition, request)
            let reported: LockReferenceModel.AcquireResult =
                switch outcome {
                case .coordinated(.lock(.granted)): .granted
                case .coordinated(.lock(.waiting)): .waiting
                default: .refused
                }
            try require(
                reported == verdict,
                """
                the lock request \(acquisition) in entry \(index) resulted in \(reported); expected \
                \(verdict)
                """
            )
        case let release as ReleaseLock:
            let token = release.token
            let isReleased = model.release(lock, token: token)
            guard case .coordinated(.lock(.released(let reported)))? = outcome else {
                return try require(
                    !isReleased,
                    "entry \(index) failed to release \(lock), although the lock is held with token \(token)")
            }
            try require(
                reported == isReleased,
                "entry \(index) wrongly reports released = \(reported) for \(lock) with token \(token)")
        case let renew as RenewLock:
            let isHeld = model.locks[lock]?.holders.contains { $0.token == renew.token } ?? false
            let isRenewed = if case .coordinated? = outcome { true } else { false }
            try require(
                isHeld == isRenewed,
                """
                entry \(index) must renew the lock if and only if its token is current, but \(action) \
                resulted in \(outcome.map { "\($0)" } ?? "")
                """
            )
        case let put as PutSemaphore:
            model.locks[lock, default: LockReferenceModel.LockEntry()].permits = put.permits
        case is BreakLock: model.clear(lock)
        default: break
        }
    }

    // MARK: Comparing with the store

    private func compare(_ ghost: CoordinationGhost, _ index: LogIndex) throws(Violation) {
        for lock in ghost.locks { try compare(lock, ghost, index) }
        let known = Set(ghost.locks.map(\.state.lock))
        for (name, lock) in model.locks where !lock.isEmpty && !known.contains(name) {
            throw violation("after entry \(index) the store lacks \(name); expected \(lock)")
        }
        let liveLeases = Set(ghost.leases.map(\.id))
        for (id, _) in model.leases where !liveLeases.contains(id) {
            throw violation("after entry \(index) lease \(id) is gone but should be live")
        }
        for lease in ghost.leases {
            try require(
                model.leases[lease.id] != nil,
                "after entry \(index) lease \(lease.id) is live but should have ended")
            model.leases[lease.id]?.timer = lease.timer
        }
        try require(
            ghost.keys == model.keys,
            """
            after entry \(index) the store has \(Self.describe(ghost.keys)); expected \
            \(Self.describe(model.keys))
            """
        )
    }

    private func compare(
        _ lock: CoordinationGhost.LockSnapshot, _ ghost: CoordinationGhost, _ index: LogIndex
    ) throws(Violation) {
        let name = lock.state.lock
        guard var expected = model.locks[name] else {
            throw violation(
                """
                after entry \(index) the store has lock state \(lock.state), but the reference model has no \
                such lock
                """
            )
        }
        try require(
            name.kind == .semaphore || lock.holders.allSatisfy { $0.mode == .read }
                || lock.holders.count == 1,
            """
            after entry \(index), \(name) has conflicting holders: \
            \(lock.holders.map { "\($0.owner) (\($0.mode))" })
            """
        )
        let (holders, waiters) = (lock.holders.map(\.owner), lock.waiters.map(\.owner))
        try require(
            Set(holders) == Set(expected.holders.map(\.owner)) && holders.count == expected.holders.count,
            "after entry \(index), the holders of \(name) are \(holders); expected "
                + "\(expected.holders.map(\.owner))")
        try require(
            waiters == expected.queue.map(\.owner),
            """
            after entry \(index), the waiters for \(name) are \(waiters); expected \
            \(expected.queue.map(\.owner))
            """
        )
        try require(
            (lock.state.delay == nil) == (expected.delay == nil) && lock.state.permits == expected.permits,
            "after entry \(index) the store has lock state \(lock.state); expected \(expected)")
        expected.delay = lock.state.delay
        for waiter in lock.waiters {
            let lease: WaiterLease? = ghost.waiterLeases[waiter.request]
            try require(
                lease != nil || ghost.level < FormatLevel(6),
                "after entry \(index), the waiter \(waiter.owner) for \(name) never expires")
            if let index = expected.waiters.firstIndex(where: { $0.owner == waiter.owner }) {
                expected.waiters[index].timer = waiter.timer
                expected.waiters[index].waiterLease = lease
            }
        }
        for position in expected.holders.indices where expected.holders[position].token == 0 {
            guard let grant = lock.holders.first(where: { $0.owner == expected.holders[position].owner })
            else {
                continue
            }
            try require(
                grant.token > lastToken,
                """
                entry \(index) issues fencing token \(grant.token) for \(name), which is not above the \
                previous token \(lastToken)
                """
            )
            lastToken = grant.token
            expected.holders[position].token = grant.token
            if expected.holders[position].lease == nil {
                expected.holders[position].lease = grant.lease.id
                model.leases[grant.lease.id] = LockReferenceModel.Lease(
                    isPrivate: true, deletes: true, lockDelay: 0)
            }
            try require(
                expected.holders[position].lease == grant.lease.id,
                "entry \(index) grants \(name) under the wrong lease, \(grant.lease.id)")
        }
        model.locks[name] = expected
    }

    private static func describe(_ keys: [[UInt8]: String?]) -> String {
        keys.map { "\(String(decoding: $0.key, as: UTF8.self)) attached to \($0.value ?? "nothing")" }
            .sorted()
            .joined(separator: ", ")
    }
}
