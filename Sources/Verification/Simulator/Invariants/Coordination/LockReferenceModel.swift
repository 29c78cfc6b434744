import Primitives
import Store

// An independent implementation of leases, leased keys and locks, written from Coordination.md. It keeps its
// state in plain lists rather than in store records. Timer numbers and fencing tokens are arbitrary
// identifiers and are copied from the store; everything else is computed.

/// The reference model of leases, locks, elections and semaphores.
struct LockReferenceModel {
    struct Lease: Equatable {
        var timer: UInt64 = 0
        var isPrivate: Bool
        var deletes: Bool
        var lockDelay: Int64
    }

    struct Party: Equatable {
        var owner: String
        var request: RequestID
        var mode: LockMode
        var permits: UInt64
        var priority: UInt64
        /// The lease to hold the lock under, or nil if the store creates a lease when it grants the lock.
        var lease: String?
        var token: UInt64 = 0
        /// The timer for the wait timeout.
        var timer: UInt64 = 0
        /// The lease of a waiter, which no simulated node renews.
        var waiterLease: WaiterLease?
        /// Whether the waiter's turn came when its lease was no longer valid.
        var isUnconfirmed: Bool = false
    }

    struct LockEntry: Equatable {
        var permits: UInt64 = 0
        var holders: [Party] = []
        var waiters: [Party] = []
        /// The lock-delay timer after a lease expired, or zero until the store reports its number.
        var delay: UInt64?
        var delayedMode = LockMode.write

        var isEmpty: Bool { permits == 0 && holders.isEmpty && waiters.isEmpty && delay == nil }

        func admits(_ kind: LockKind, _ party: Party) -> Bool {
            let writers = holders.count { $0.mode == .write }
            switch kind {
            case .election: return holders.isEmpty && delay == nil
            case .semaphore: return party.permits + holders.reduce(0) { $0 + $1.permits } <= permits
            case .lock:
                if party.mode == .write { return holders.isEmpty && delay == nil }
                return writers == 0 && (delay == nil || delayedMode == .read)
            }
        }
    }

    /// The expected result of an acquire request.
    enum AcquireResult: Equatable { case granted, waiting, refused }

    var leases: [String: Lease] = [:]
    var locks: [LockID: LockEntry] = [:]
    /// The leases of workers, participants and group members, keyed by kind and name.
    private var registered: [String: String] = [:]
    /// The keys, with their leases.
    var keys: [[UInt8]: String?] = [:]

    // MARK: Leases

    mutating func end(lease id: String, hasExpired: Bool) {
        guard let lease = leases.removeValue(forKey: id) else { return }
        for (key, under) in keys where under == id {
            keys[key] = lease.deletes ? nil : .some(nil)
        }
        for lock in locks.keys {
            guard var state = locks[lock] else { continue }
            for holder in state.holders where holder.lease == id && lock.kind != .semaphore {
                guard hasExpired, lease.lockDelay > 0 else { continue }
                if state.delay == nil || holder.mode == .write { state.delayedMode = holder.mode }
                state.delay = 0
            }
            state.holders.removeAll { $0.lease == id }
            state.waiters.removeAll { $0.lease == id }
            locks[lock] = state
        }
    }

    /// Ends a lease that the store created implicitly, once nothing is attached to it.
    mutating func endIfUnused(_ id: String?) {
        guard let id, let lease = leases[id], lease.isPrivate, !keys.values.contains(id),
            !locks.values.contains(where: { $0.holders.contains { $0.lease == id } })
        else { return }
        leases[id] = nil
    }

    /// Registers a worker, participant or group member, and creates the lease that belongs to it alone.
    mutating func register(_ name: String, under id: String) {
        leases[id] = Lease(isPrivate: true, deletes: true, lockDelay: 0)
        registered[name] = id
    }

    /// Removes a registration and its lease.
    mutating func remove(_ name: String) {
        if let id = registered.removeValue(forKey: name) { leases[id] = nil }
    }

    mutating func put(_ key: [UInt8], under id: String?) {
        let old = keys[key] ?? nil
        keys[key] = .some(id)
        if old != id { endIfUnused(old) }
    }

    mutating func delete(_ key: [UInt8]) {
        guard let old = keys.removeValue(forKey: key) else { return }
        endIfUnused(old)
    }

    // MARK: Locks

    mutating func acquire(_ acquisition: LockRequest, _ request: RequestID) -> AcquireResult {
        if let lease = acquisition.lease, leases[lease] == nil { return .refused }
        var state = locks[acquisition.lock] ?? LockEntry()
        if acquisition.lock.kind == .semaphore, state.permits == 0 && state.isEmpty { return .refused }
        if acquisition.lock.kind == .semaphore, acquisition.permits > state.permits { return .refused }
        let party = Party(
            owner: acquisition.owner, request: request, mode: acquisition.mode, permits: acquisition.permits,
            priority: acquisition.priority, lease: acquisition.lease)
        if state.waiters.isEmpty, state.admits(acquisition.lock.kind, party) {
            state.holders.append(party)
            locks[acquisition.lock] = state
            return .granted
        }
        guard acquisition.wait > 0 else { return .refused }
        state.waiters.append(party)
        locks[acquisition.lock] = state
        return .waiting
    }

    /// Releases a lock, and returns whether it was held with this token.
    mutating func release(_ lock: LockID, token: UInt64) -> Bool {
        guard let index = locks[lock]?.holders.firstIndex(where: { $0.token == token }),
            let lease = locks[lock]?.holders.remove(at: index).lease
        else { return false }
        endIfUnused(lease)
        return true
    }

    mutating func clear(_ lock: LockID) {
        let holders = locks[lock]?.holders ?? []
        locks[lock]?.holders = []
        locks[lock]?.delay = nil
        if lock.kind == .semaphore {
            locks[lock]?.waiters = []
            locks[lock]?.permits = 0
        }
        for holder in holders { endIfUnused(holder.lease) }
    }

    mutating func abandon(_ request: RequestID) {
        for lock in locks.keys {
            guard let holder = locks[lock]?.holders.first(where: { $0.request == request }) else {
                locks[lock]?.waiters.removeAll { $0.request == request }
                continue
            }
            _ = release(lock, token: holder.token)
        }
    }

    /// Applies expired timers.
    mutating func fire(_ numbers: [UInt64]) {
        var expired: [String] = []
        for number in numbers {
            expired += leases.filter { $0.value.timer == number }.keys
            for lock in locks.keys {
                locks[lock]?.waiters.removeAll { $0.timer == number || $0.waiterLease?.timer == number }
                if locks[lock]?.delay == number { locks[lock]?.delay = nil }
            }
        }
        // Leases that expire together all end before any of their locks is granted again.
        for id in expired { end(lease: id, hasExpired: true) }
    }

    /// Grants locks to eligible waiters, by priority and then in log order. No waiter skips the queue.
    mutating func grantWaiters(at time: WallTime) {
        for lock in locks.keys {
            guard var state = locks[lock] else { continue }
            while let index = state.next {
                let first = state.waiters[index]
                if lock.kind == .semaphore, first.permits > state.permits {
                    state.waiters.remove(at: index)
                    continue
                }
                guard state.admits(lock.kind, first) else { break }
                if let lease = first.waiterLease, first.isUnconfirmed || lease.validUntil <= time {
                    state.waiters[index].isUnconfirmed = true
                    break
                }
                state.holders.append(state.waiters.remove(at: index))
            }
            locks[lock] = state.isEmpty ? nil : state
        }
    }
}

extension LockReferenceModel.LockEntry {
    /// The index of the next waiter to be granted the lock.
    var next: Int? {
        guard let highest = waiters.map(\.priority).max() else { return nil }
        return waiters.firstIndex { $0.priority == highest }
    }

    /// The waiters in grant order.
    var queue: [LockReferenceModel.Party] {
        Set(waiters.map(\.priority)).sorted(by: >).flatMap { priority in
            waiters.filter { $0.priority == priority }
        }
    }
}
