public import Primitives

// Queries on locks, elections and semaphores.

/// The current state of a lock, election or semaphore.
public struct LockState: Sendable, Equatable {
    package let lock: LockID
    /// A semaphore's total permits, or 0 for other kinds.
    public let permits: UInt64
    /// The number of permits held.
    public let held: UInt64
    /// The number of holders.
    public let holderCount: Int
    /// The number of waiters.
    public let waiterCount: Int
    /// The timer that keeps the lock unavailable for a while after a holder's lease expired (the lock delay),
    /// or nil if there is none.
    public let delay: UInt64?
    /// The number of free permits.
    public var available: UInt64 { permits > held ? permits - held : 0 }
}

/// An entry in a lock's wait queue.
public struct LockQueueEntry: Sendable, Equatable {
    /// The waiting client's name.
    public let owner: String
    /// The requested lock mode.
    public let mode: LockMode
    /// The number of permits requested.
    public let permits: UInt64
    /// The value that an election candidate will publish.
    public let value: String
    /// The candidate's priority.
    public let priority: UInt64
    /// The time at which the wait began, taken from the leader's timestamp on the log entry.
    public let since: WallTime
    /// The 1-based position in the queue.
    public let position: Int
    /// The timer that ends the wait.
    public let timer: UInt64
    package let request: RequestID
    /// The authenticated user that waits.
    package let user: String?
}

extension Keyspace {
    /// Returns a lock's state, or nil if it does not exist. A lock or election exists only while it is in
    /// use; a semaphore exists until it is deleted.
    public func lock(_ lock: LockID) -> LockState? {
        coordination.lock(lock).map { LockState(lock, $0) }
    }

    /// Returns the locks of one kind whose names begin with `prefix`, in name order, starting after `last`.
    public func locks(
        _ kind: LockKind, prefix: String = "", after last: String? = nil, limit: Int
    ) -> [LockState] {
        var found: [LockState] = []
        let rows = LockID.rows(kind, prefix: prefix)
        coordination.forEach(rows, after: last.map { LockID(kind, $0).row }) { key, value in
            guard found.count < limit else { return false }
            found.append(LockState(LockID(of: key), Coordination.decode(value)))
            return true
        }
        return found
    }

    /// Returns a lock's holders in the order in which they acquired it.
    public func holders(of lock: LockID, limit: Int) -> [LockGrant] {
        var found: [LockGrant] = []
        guard limit > 0 else { return found }
        coordination.forEach(lock.holds) { key, value in
            let hold: LockHolderRow = Coordination.decode(value)
            var holder: LockGrant = grant(lock, key.lastNumber, hold)
            holder.user = sender(of: hold.request, under: hold.lease)
            found.append(holder)
            return found.count < limit
        }
        return found
    }

    /// Returns a lock's waiters in the order in which they will acquire it.
    public func queue(of lock: LockID, limit: Int) -> [LockQueueEntry] {
        var found: [LockQueueEntry] = []
        guard limit > 0 else { return found }
        coordination.forEach(lock.queue) { key, value in
            let waiter: LockWaiterRow = Coordination.decode(value)
            let priority = key.number(endingAt: key.count - 8)
            found.append(
                LockQueueEntry(
                    owner: waiter.owner, mode: waiter.mode, permits: waiter.permits, value: waiter.value,
                    priority: .max - priority, since: waiter.since, position: found.count + 1,
                    timer: waiter.timer, request: waiter.request,
                    user: waiter.lease.map { sender(of: waiter.request, under: $0) }
                        ?? coordination.owner(ofWaiter: key)))
            return found.count < limit
        }
        return found
    }

    /// Returns the lease's owner if it has sent the request, because other users may share the lease.
    private func sender(of request: RequestID, under lease: String) -> String? {
        coordination.owner(ofLease: lease).flatMap { request.wasSent(by: $0) ? $0 : nil }
    }

    /// Returns whether the lock is currently held with this token, and has not been broken.
    public func isHeld(_ lock: LockID, token: UInt64) -> Bool {
        coordination.bytes(RowKey(token: token)) == lock.hold(token).bytes
    }

    /// Returns the grant with this token, or nil if the token is not current.
    public func grant(of lock: LockID, token: UInt64) -> LockGrant? {
        hold(lock, token).map { grant(lock, token, $0) }
    }

    /// Returns the current outcome of a request that holds or waits for a lock, or nil if it does neither.
    public func lockOutcome(of request: RequestID) -> LockOutcome? {
        guard request != .none, let row = coordination.row(of: request) else { return nil }
        switch row.kind {
        case .lockWaiter: return .waiting(position: coordination.position(of: row))
        case .lockHolder: return grant(of: LockID(of: row), token: row.lastNumber).map { .granted($0) }
        default: return nil
        }
    }

    func hold(_ lock: LockID, _ token: UInt64) -> LockHolderRow? { coordination.value(lock.hold(token)) }

    func grant(_ lock: LockID, _ token: UInt64, _ hold: LockHolderRow) -> LockGrant {
        guard let lease = lease(hold.lease) else {
            preconditionFailure("the lease of a holder of lock \(lock) does not exist")
        }
        return LockGrant(
            lock: lock, token: token, owner: hold.owner, mode: hold.mode, permits: hold.permits,
            value: hold.value, lease: lease, since: hold.since, revision: hold.revision,
            available: coordination.lock(lock)?.available ?? 0)
    }

    /// Returns the details that explain why a request at this queue position cannot acquire the lock.
    func conflict(_ lock: LockID, position: Int) -> LockConflict {
        LockConflict(
            lock: lock, holder: holders(of: lock, limit: 1).first, position: position,
            available: coordination.lock(lock)?.available ?? 0, restoreDelay: restoreDelay(of: lock))
    }
}

extension LockState {
    init(_ lock: LockID, _ row: LockRow) {
        self.init(
            lock: lock, permits: row.permits, held: row.held, holderCount: Int(row.holders),
            waiterCount: Int(row.waiters), delay: row.delay == 0 ? nil : row.delay)
    }
}
