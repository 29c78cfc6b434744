// The actions on locks. Elections and semaphores are kinds of lock and use the same actions.

package import Primitives

enum LockActions {
    static let all: [any Action.Type] = [
        AcquireLock.self, ReleaseLock.self, RenewLock.self, ProclaimValue.self, PutSemaphore.self,
        BreakLock.self,
    ]
}

/// An action on a lock, an election or a semaphore.
package protocol LockAction: AuthorizedAction where Output == LockOutcome {
    var lock: LockID { get }
}

extension LockOutcome: ActionResult {
    package static let code = ActionCode(10)
    package var outcome: CoordinationOutcome { .lock(self) }
    package var isWaiting: Bool { if case .waiting = self { true } else { false } }
}

/// Acquires a lock, or joins its queue if the request may wait.
package struct AcquireLock: LockAction {
    package static let code = ActionCode(10, 1), consumesSpace = true
    package var request = LockRequest(LockID(.lock, ""))
    package var lock: LockID { request.lock }
    package init() {}
    package init(_ request: LockRequest) { self.request = request }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&request) }

    package var permission: RequiredPermission { RequiredPermission(.acquire, lock) }

    /// Requires permissions on both the lock and the request's lease. The lease is included here because the
    /// generic ``attachedLease`` check is skipped without ``ReplayRules/checksOwners``.
    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        [permission] + state.requiredPermissions(toAttachTo: request.lease, by: authorizer)
    }

    package func apply(in state: inout Keyspace, for id: RequestID) throws(Rejection) -> LockOutcome {
        if let known = state.lockOutcome(of: id) { return known }
        if let lease = request.lease,
            state.lease(lease)?.isExpiring != false || state.predatesRestore(lease: lease)
        {
            throw .coordination(.leaseNotFound(lease))
        }
        let stored = state.coordination.lock(lock)
        if lock.kind == .semaphore {
            guard let stored, stored.permits > 0 else { throw .lock(.notFound(lock)) }
            guard request.permits <= stored.permits else {
                throw .lock(.tooManyPermits(lock, requested: request.permits, permits: stored.permits))
            }
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        let (row, user, time) = (stored ?? LockRow(), state.sender?.authorizer.owner, state.lastTime)
        var isFirst = row.waiters == 0
        if isPlanted(.readerOvertakes), request.mode == .read { isFirst = true }
        if isFirst, row.admits(lock.kind, request.mode, permits: request.permits),
            state.restoreDelay(of: lock) == nil
        {
            return .granted(state.grant(lock, LockWaiterRow(request, id, at: time), .granted, user: user))
        }
        let last = Int(row.waiters) + 1
        guard request.wait > 0 else { throw .lock(.held(state.conflict(lock, position: last))) }
        guard row.waiters < Limits.lockWaiters else { throw .lock(.tooManyWaiters(lock)) }
        let waiter = state.coordination.enqueue(request, id, at: time, row)
        if request.lease == nil { state.coordination.setOwner(user, ofWaiter: waiter) }
        if state.rules.expiresWaiters { state.startLease(ofLockWaiter: LockWaiterRow(request, id, at: time)) }
        // Only election candidates have priorities. For locks and semaphores, a new waiter is always last in
        // the queue.
        return .waiting(position: lock.kind == .election ? state.coordination.position(of: waiter) : last)
    }
}

/// Releases a lock on behalf of the holder with this fencing token.
package struct ReleaseLock: LockAction {
    package static let code = ActionCode(10, 2)
    package var lock = LockID(.lock, ""), token: UInt64 = 0
    package init() {}
    package init(_ lock: LockID, token: UInt64) { (self.lock, self.token) = (lock, token) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock)
        try f("token", &token)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, lock) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LockOutcome {
        state.endDelays(of: lock, proof: "#\(token)")
        guard let hold = state.hold(lock, token) else {
            // Released tokens are not stored, so a repeated release cannot be recognized exactly. Treat any
            // number issued so far as already released, unless it is the current token of another lock.
            guard state.coordination.mayHaveIssued(token: token),
                !state.coordination.contains(RowKey(token: token))
            else {
                throw .lock(.notHolder(lock, token: token))
            }
            return .released(false)
        }
        state.releaseHold(lock.hold(token), hold, .released)
        return .released(true)
    }
}

/// Renews the lease of the lock holder with this fencing token.
package struct RenewLock: LockAction {
    package static let code = ActionCode(10, 3)
    package var lock = LockID(.lock, ""), token: UInt64 = 0
    package init() {}
    package init(_ lock: LockID, token: UInt64) { (self.lock, self.token) = (lock, token) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock)
        try f("token", &token)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, lock) }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> LockOutcome {
        guard state.isHeld(lock, token: token), let hold = state.hold(lock, token),
            (try? RenewLease(id: hold.lease, timeToLive: nil).apply(in: &state, for: request)) != nil
        else { throw .lock(.notHolder(lock, token: token)) }
        return .renewed(state.grant(lock, token, hold))
    }
}

/// Changes the value that the leader of an election publishes.
package struct ProclaimValue: LockAction {
    package static let code = ActionCode(10, 4)
    package var lock = LockID(.election, ""), token: UInt64 = 0, value = ""
    package init() {}
    package init(_ lock: LockID, token: UInt64, value: String) {
        (self.lock, self.token, self.value) = (lock, token, value)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lock)
        try f.check(lock.kind == .election, "name", "must name an election")
        try f("token", &token)
        try f("value", &value, .bytes(0...Limits.lockValueBytes))
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, lock) }
    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LockOutcome {
        guard var hold = state.hold(lock, token) else { throw .lock(.notHolder(lock, token: token)) }
        guard state.hasCapacity else { throw .coordination(.full) }
        hold.value = value
        state.coordination.set(lock.hold(token), hold)
        state.coordination.notifications.append(.changed(lock.row))
        return .proclaimed(state.grant(lock, token, hold))
    }
}

/// Forcibly releases a lock from all its holders. A lock or an election passes to the next waiter; a
/// semaphore is deleted, and its waiters are rejected.
package struct BreakLock: LockAction {
    package static let code = ActionCode(10, 6)
    package var lock = LockID(.lock, "")
    package init() {}
    package init(_ lock: LockID) { self.lock = lock }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&lock) }

    package var permission: RequiredPermission { RequiredPermission(.write, lock) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> LockOutcome {
        let delayed: LockRow? = state.endDelays(of: lock) ? LockRow() : nil
        guard var row = state.coordination.lock(lock) ?? delayed else { throw .lock(.notFound(lock)) }
        let (holders, waiters) = (Int(row.holders), Int(row.waiters))
        if lock.kind == .semaphore {
            for key in state.coordination.keys(lock.queue) {
                state.coordination.rejectWaiter(key, .notFound(lock))
            }
            row.permits = 0
            row.waiters = 0
        }
        state.coordination.disarm(row.delay)
        row.delay = 0
        state.coordination.set(lock, row)
        state.coordination.markDirty(lock)
        for key in state.coordination.keys(lock.holds) {
            if let hold: LockHolderRow = state.coordination.value(key) {
                state.releaseHold(key, hold, .takenAway)
            }
        }
        return .cleared(holders: holders, waiters: lock.kind == .semaphore ? waiters : 0)
    }
}

extension Rejection {
    fileprivate static func lock(_ rejection: LockRejection) -> Rejection { .coordination(.lock(rejection)) }
}
