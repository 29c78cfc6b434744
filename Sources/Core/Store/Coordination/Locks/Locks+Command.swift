import Primitives

// Locks are granted to waiters only at the end of a command. The command marks each lock that it changes, and
// those wait queues are processed after all lease removals. A lock is therefore never granted under a lease
// that ends in the same command.

extension Keyspace {
    /// Grants a lock to an eligible request. If a lease is created for the request, `user` owns that lease.
    mutating func grant(
        _ lock: LockID, _ waiter: LockWaiterRow, _ cause: LockCause, user: String?
    ) -> LockGrant {
        let lease =
            waiter.lease ?? grantLease(LeaseSettings(timeToLive: waiter.timeToLive), isPrivate: true).id
        if waiter.lease == nil {
            coordination.setOwner(user, ofLease: lease)
            recordLockLease(milliseconds: waiter.timeToLive)
        }
        if isPlanted(.tokenRepeats) { coordination.lastNumber -= 1 }
        let token = coordination.nextToken()
        let hold = LockHolderRow(
            request: waiter.request, owner: waiter.owner, mode: waiter.mode, permits: waiter.permits,
            value: waiter.value, lease: lease, since: lastTime, revision: revision)
        let row = lock.hold(token)
        coordination.set(row, hold)
        coordination.set(RowKey(token: token), bytes: row.bytes)
        coordination.attachHold(row, under: lease)
        if hold.request != .none { coordination.trackRequest(hold.request, in: row) }
        var state = coordination.lock(lock) ?? LockRow()
        state.holders += 1
        state.held += hold.permits
        state.isExclusive = lock.kind != .semaphore && hold.mode == .write
        coordination.set(lock, state)
        coordination.recordTransition(
            lock, waiter.owner, token, from: cause == .turn ? .waiting : .outside, to: .holding, cause)
        return grant(lock, token, hold)
    }

    /// Removes a lock's holder because the lock was released or revoked.
    mutating func releaseHold(_ row: RowKey, _ hold: LockHolderRow, _ cause: LockCause) {
        coordination.detachHold(row, of: hold.lease)
        coordination.removeHold(row, hold, cause)
        endIfUnused(hold.lease)
    }

    /// Undoes a request that the client gave up on: removes it from the wait queue, or releases the lock that
    /// it acquired.
    mutating func abandonLock(_ row: RowKey) {
        if row.kind == .lockWaiter {
            coordination.removeWaiter(row, .withdrawn)
        } else if let hold: LockHolderRow = coordination.value(row) {
            if isPlanted(.abandonKeepsHold) { return }
            releaseHold(row, hold, .withdrawn)
        }
    }

    /// Handles a waiter's timeout.
    mutating func endWait(_ row: RowKey) {
        let lock = LockID(of: row)
        let conflict = conflict(lock, position: coordination.position(of: row))
        coordination.rejectWaiter(row, .held(conflict))
    }

    /// Grants each lock that the command changed to its eligible waiters.
    mutating func grantLocks() {
        guard !coordination.dirtyLocks.isEmpty else { return }
        let dirty = coordination.dirtyLocks.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
        for row in dirty { grantNext(LockID(of: row)) }
        coordination.dirtyLocks.removeAll(keepingCapacity: true)
    }

    private mutating func grantNext(_ lock: LockID) {
        while let state = coordination.lock(lock), state.waiters > 0,
            let (row, value) = coordination.first(lock.queue)
        {
            let waiter: LockWaiterRow = Coordination.decode(value)
            if lock.kind == .semaphore, waiter.permits > state.permits {
                coordination.rejectWaiter(
                    row, .tooManyPermits(lock, requested: waiter.permits, permits: state.permits))
                continue
            }
            let time: WallTime = lastTime
            guard state.admits(lock.kind, waiter.mode, permits: waiter.permits),
                restoreDelay(of: lock) == nil, coordination.confirmWaiter(waiter.request, at: time)
            else {
                return
            }
            let user = coordination.owner(ofWaiter: row)
            coordination.removeWaiter(row, nil)
            let grant = grant(lock, waiter, .turn, user: user)
            coordination.notifications.append(.settled(waiter.request, .lock(.granted(grant))))
        }
    }
}

extension Coordination {
    func lock(_ lock: LockID) -> LockRow? { value(lock.row) }

    mutating func set(_ lock: LockID, _ state: LockRow) {
        if state.isIdle { remove(lock.row) } else { set(lock.row, state) }
        notifications.append(.changed(lock.row))
    }

    /// Marks a lock so that its queue is processed before the command ends.
    mutating func markDirty(_ lock: LockID) { dirtyLocks.insert(lock.row) }

    /// Returns a waiter's 1-based position in its queue.
    func position(of row: RowKey) -> Int { countRows(from: LockID(of: row).queue, to: row) + 1 }

    mutating func enqueue(
        _ request: LockRequest, _ id: RequestID, at time: WallTime, _ state: LockRow
    ) -> RowKey {
        let row = request.lock.waiter(priority: request.priority, nextNumber())
        var waiter = LockWaiterRow(request, id, at: time)
        waiter.timer = arm(.lockWait(row), milliseconds: request.wait)
        set(row, waiter)
        if let lease = waiter.lease { attachHold(row, under: lease) }
        if id != .none { trackRequest(id, in: row) }
        var state = state
        state.waiters += 1
        set(request.lock, state)
        recordTransition(request.lock, request.owner, 0, from: .outside, to: .waiting, .queued)
        return row
    }

    fileprivate mutating func recordTransition(
        _ lock: LockID, _ owner: String, _ token: UInt64, from: ContenderState, to: ContenderState,
        _ cause: LockCause
    ) {
        notifications.append(
            .transitioned(.lock(lock, owner: owner, token: token, from: from, to: to, cause)))
    }

    /// Removes a waiter from its queue. `cause` is nil if the waiter is being granted the lock.
    fileprivate mutating func removeWaiter(_ row: RowKey, _ cause: LockCause?) {
        guard let waiter: LockWaiterRow = value(row) else { return }
        let lock = LockID(of: row)
        disarm(waiter.timer)
        if let lease = waiter.lease { detachHold(row, of: lease) }
        if waiter.request != .none { untrackRequest(waiter.request) }
        detachWaiter(waiter.request)
        remove(row)
        removeOwner(ofWaiter: row)
        if let cause { recordTransition(lock, waiter.owner, 0, from: .waiting, to: .outside, cause) }
        if var state = self.lock(lock) {
            state.waiters -= 1
            set(lock, state)
        }
        markDirty(lock)
    }

    /// Removes a waiter from its queue and completes its request with a rejection.
    mutating func rejectWaiter(_ row: RowKey, _ reason: LockRejection) {
        guard let waiter: LockWaiterRow = value(row) else { return }
        let cause: LockCause =
            switch reason {
            case .held: .waitOver
            case .leaseEnded, .waiterExpired: .leaseEnded
            default: .refused
            }
        defer { notifications.append(.settled(waiter.request, .lock(.waitFailed(reason)))) }
        if isPlanted(.timedOutStaysInLine), cause == .waitOver { return }
        removeWaiter(row, cause)
    }

    /// Removes a lock's holder without changing the holder's lease.
    fileprivate mutating func removeHold(_ row: RowKey, _ hold: LockHolderRow, _ cause: LockCause) {
        let lock = LockID(of: row)
        recordTransition(lock, hold.owner, row.lastNumber, from: .holding, to: .outside, cause)
        remove(row)
        remove(RowKey(token: row.lastNumber))
        if hold.request != .none { untrackRequest(hold.request) }
        if var state = self.lock(lock) {
            state.holders -= 1
            state.held -= hold.permits
            state.isExclusive = false
            set(lock, state)
        }
        if isPlanted(.releaseForgetsQueue) { return }
        markDirty(lock)
    }

    /// Removes a holder or waiter whose lease has ended.
    mutating func endLockHold(_ row: RowKey, delay: Int64) {
        let lock = LockID(of: row)
        if let waiter: LockWaiterRow = row.kind == .lockWaiter ? value(row) : nil {
            if isPlanted(.grantsUnderDeadLease) { return }
            return rejectWaiter(row, .leaseEnded(lock, lease: waiter.lease ?? ""))
        }
        guard let hold: LockHolderRow = value(row) else { return }
        if delay > 0, lock.kind != .semaphore, var state = self.lock(lock) {
            // The lock delay blocks new holders after a lease expires. If a delay is already running, restart
            // it with the longer of the two durations, so that neither is cut short.
            let old = state.delay == 0 ? nil : value(RowKey(.timer, state.delay), as: TimerRow.self)
            disarm(state.delay)
            if old == nil || hold.mode == .write { state.delayedMode = hold.mode }
            state.delay = arm(.lockDelay(lock.row), milliseconds: max(delay, old?.duration ?? 0))
            set(lock, state)
        }
        removeHold(row, hold, .leaseEnded)
    }

    /// Ends the lock delay, the period after a holder's lease expired during which the lock cannot be
    /// acquired.
    mutating func endDelay(_ row: RowKey) {
        let lock = LockID(of: row)
        guard var state = self.lock(lock) else { return }
        state.delay = 0
        set(lock, state)
        markDirty(lock)
    }
}

extension LockWaiterRow {
    /// Creates a waiter for a new request, without a timer.
    init(_ request: LockRequest, _ id: RequestID, at time: WallTime) {
        self.init(
            request: id, owner: request.owner, mode: request.mode, permits: request.permits,
            value: request.value, lease: request.lease, timeToLive: request.timeToLive, timer: 0, since: time)
    }
}
