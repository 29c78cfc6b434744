import Primitives

@testable import Store

/// A simple reference model of locks, elections and semaphores.
struct LockModel: Equatable {
    struct Party: Equatable {
        var request: UInt64
        var mode: LockMode
        var permits: UInt64
        var priority: UInt64
        var lease: String?
    }

    struct LockEntry: Equatable {
        var permits: UInt64 = 0
        var holders: [Party] = []
        var queue: [Party] = []
        var delay: LockMode?

        func admits(_ kind: LockKind, _ party: Party) -> Bool {
            switch kind {
            case .semaphore: return party.permits + holders.reduce(0) { $0 + $1.permits } <= permits
            case .lock where party.mode == .read:
                return holders.allSatisfy { $0.mode == .read } && delay != .write
            case .lock, .election: return holders.isEmpty && delay == nil
            }
        }
    }

    var locks: [LockID: LockEntry] = [:]

    mutating func acquire(_ request: LockRequest, _ id: UInt64, leaseExists: Bool) {
        var state = locks[request.lock] ?? LockEntry()
        guard leaseExists else { return }
        if request.lock.kind == .semaphore, request.permits > state.permits { return }
        let party = Party(
            request: id, mode: request.mode, permits: request.permits, priority: request.priority,
            lease: request.lease)
        if state.queue.isEmpty, state.admits(request.lock.kind, party) {
            state.holders.append(party)
        } else if request.wait > 0 {
            let index = state.queue.firstIndex { $0.priority < party.priority } ?? state.queue.count
            state.queue.insert(party, at: index)
        }
        locks[request.lock] = state
    }

    /// Removes the holders and waiters that match the predicate.
    mutating func end(_ isEnded: (Party) -> Bool) {
        for name in locks.keys {
            locks[name]?.holders.removeAll { isEnded($0) }
            locks[name]?.queue.removeAll { isEnded($0) }
        }
    }

    mutating func expire(_ lease: String, delay: Int64) {
        for (name, state) in locks where delay > 0 && name.kind != .semaphore {
            for holder in state.holders where holder.lease == lease {
                locks[name]?.delay = state.delay == .write ? .write : holder.mode
            }
        }
        end { $0.lease == lease }
    }

    /// Grants the locks to all eligible waiters.
    mutating func settle() {
        for (name, var state) in locks {
            while let first = state.queue.first {
                if name.kind == .semaphore, first.permits > state.permits {
                    state.queue.removeFirst()
                    continue
                }
                guard state.admits(name.kind, first) else { break }
                state.holders.append(state.queue.removeFirst())
            }
            locks[name] = state
        }
    }
}

extension Keyspace {
    /// Returns the holders and waiters stored in the rows, in order.
    func claimRequests(of lock: LockID) -> (holders: [UInt64], queue: [UInt64]) {
        var holders: [UInt64] = []
        var queue: [UInt64] = []
        coordination.forEach(lock.holds) { _, value in
            let hold: LockHolderRow = Coordination.decode(value)
            holders.append(hold.request.low)
            return true
        }
        coordination.forEach(lock.queue) { _, value in
            let waiter: LockWaiterRow = Coordination.decode(value)
            queue.append(waiter.request.low)
            return true
        }
        return (holders, queue)
    }

    /// Describes any inconsistency in the lock rows, or returns nil if none is missing or left over. At most
    /// one lease, timer or request may belong to anything else.
    func lockRowInconsistency() -> String? {
        let rows = coordination
        var (holds, waiters, underLease, timers) = (0, 0, 0, rows.count(RowKey(.lease)))
        for kind in LockKind.allCases {
            for state in locks(kind, limit: .max) {
                let lock = state.lock
                let (holders, queue) = (self.holders(of: lock, limit: .max), rows.keys(lock.queue))
                let held = holders.reduce(0) { $0 + $1.permits }
                guard state.holderCount == holders.count, state.held == held,
                    state.waiterCount == queue.count
                else { return "\(lock) is counted wrong" }
                for grant in holders {
                    let row = lock.hold(grant.token)
                    guard rows.contains(RowKey(.leasedHold, grant.lease.id, row.bytes)),
                        rows.bytes(RowKey(token: grant.token)) == row.bytes,
                        let hold: LockHolderRow = rows.value(row), rows.row(of: hold.request) == row
                    else { return "rows are missing of \(grant)" }
                }
                for row in queue {
                    guard let waiter: LockWaiterRow = rows.value(row), rows.row(of: waiter.request) == row,
                        rows.contains(RowKey(.timer, waiter.timer)),
                        waiter.lease.map({ rows.contains(RowKey(.leasedHold, $0, row.bytes)) }) ?? true
                    else { return "rows are missing of a waiter for \(lock)" }
                    if waiter.lease != nil { underLease += 1 }
                }
                if let delay = state.delay {
                    guard rows.contains(RowKey(.timer, delay)) else { return "no timer for \(lock)" }
                    timers += 1
                }
                holds += holders.count
                waiters += queue.count
            }
        }
        guard rows.count(RowKey(.leasedHold)) == holds + underLease else { return "holds left over" }
        guard rows.count(RowKey(.lockToken)) == holds else { return "tokens left over" }
        guard rows.count(RowKey(.lockHolder)) == holds else { return "holders left over" }
        guard rows.count(RowKey(.lockWaiter)) == waiters else { return "waiters left over" }
        guard rows.count(RowKey(.request)) == holds + waiters else { return "requests left over" }
        let leased = rules.expiresWaiters ? waiters : 0
        for kind in [RowKind.waiterLease, .leasedWaiter, .waiterLeaseID]
        where rows.count(RowKey(kind)) != leased {
            return "the waiters' leases are wrong"
        }
        guard rows.timerCount == timers + waiters + leased else { return "timers left over" }
        return rows.dirtyLocks.isEmpty ? nil : "a queue was not looked at"
    }
}
