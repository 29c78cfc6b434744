// The actions on locks. Elections and semaphores are kinds of lock, and share them.

package import Primitives

enum LockActions {
    static let all: [any Action.Type] = [
        AcquireLock.self, ReleaseLock.self, RenewLock.self, ProclaimValue.self, PutSemaphore.self,
        BreakLock.self,
    ]
}

/// An action on a lock, an election or a semaphore.
package protocol LockAction: AuthorizedAction where Given == SeatOutcome {
    var seat: SeatName { get }
}

extension SeatOutcome: ActionResult {
    package static let code = ActionCode(10)
    package var outcome: CoordinationOutcome { .seat(self) }
    package var isWaiting: Bool { if case .waiting = self { true } else { false } }
}

/// Acquires a lock, or joins its queue if the request may wait.
package struct AcquireLock: LockAction {
    package static let code = ActionCode(10, 1), needsRoom = true
    package var request = SeatRequest(SeatName(.lock, ""))
    package var seat: SeatName { request.seat }
    package init() {}
    package init(_ request: SeatRequest) { self.request = request }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f.hidden(&request) }

    package var permission: Need { Need(.acquire, seat) }

    /// Unlike ``attachedLease``, the lease is also checked below ``FormatLevel/owners``.
    package func needs(in state: Keyspace, by judge: Judge) -> [Need]? {
        [permission] + state.needs(toAttachTo: request.lease, by: judge)
    }

    package func carryOut(in state: inout Keyspace, for id: RequestID) throws(Refusal) -> SeatOutcome {
        if let known = state.seatOutcome(of: id) { return known }
        if let lease = request.lease, state.lease(lease) == nil { throw .coordination(.leaseNotFound(lease)) }
        let stored = state.coordination.seat(seat)
        if seat.kind == .semaphore {
            guard let stored else { throw .seat(.notFound(seat)) }
            guard request.permits <= stored.permits else {
                throw .seat(.tooManyPermits(seat, wanted: request.permits, permits: stored.permits))
            }
        }
        guard state.hasRoom else { throw .coordination(.full) }
        let (row, user, time) = (stored ?? SeatRow(), state.sender?.who.user, state.lastTime)
        var isFirst = row.waiters == 0
        if isPlanted(.readerOvertakes), request.mode == .read { isFirst = true }
        if isFirst, row.admits(seat.kind, request.mode, permits: request.permits) {
            return .granted(state.grant(seat, SeatWaiter(request, id, at: time), .granted, user: user))
        }
        let last = Int(row.waiters) + 1
        guard request.wait > 0 else { throw .seat(.held(state.block(seat, position: last))) }
        guard row.waiters < Limits.seatWaiters else { throw .seat(.tooManyWaiters(seat)) }
        let waiter = state.coordination.enqueue(request, id, at: time, row)
        if request.lease == nil { state.coordination.setOwner(user, ofWaiter: waiter) }
        // Only election candidates have priorities, so every other waiter is last in the queue.
        return .waiting(position: seat.kind == .election ? state.coordination.position(of: waiter) : last)
    }
}

/// Releases the hold with this fencing token.
package struct ReleaseLock: LockAction {
    package static let code = ActionCode(10, 2)
    package var seat = SeatName(.lock, ""), token: UInt64 = 0
    package init() {}
    package init(_ seat: SeatName, token: UInt64) { (self.seat, self.token) = (seat, token) }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&seat)
        try f("token", &token)
    }

    package var permission: Need { Need(.acquire, seat) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> SeatOutcome {
        guard let hold = state.hold(seat, token) else {
            // Released tokens are not stored. Any number issued so far counts as one, unless it is the
            // current token of another lock.
            guard token <= state.coordination.lastNumber, !state.coordination.has(RowKey(token: token)) else {
                throw .seat(.notHolder(seat, token: token))
            }
            return .released(false)
        }
        state.giveBack(seat.hold(token), hold, .released)
        return .released(true)
    }
}

/// Renews the lease of the hold with this fencing token.
package struct RenewLock: LockAction {
    package static let code = ActionCode(10, 3)
    package var seat = SeatName(.lock, ""), token: UInt64 = 0
    package init() {}
    package init(_ seat: SeatName, token: UInt64) { (self.seat, self.token) = (seat, token) }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&seat)
        try f("token", &token)
    }

    package var permission: Need { Need(.acquire, seat) }

    package func carryOut(in state: inout Keyspace, for request: RequestID) throws(Refusal) -> SeatOutcome {
        guard let hold = state.hold(seat, token) else { throw .seat(.notHolder(seat, token: token)) }
        _ = try? RenewLease(id: hold.lease, timeToLive: nil).carryOut(in: &state, for: request)
        return .renewed(state.grant(seat, token, hold))
    }
}

/// Changes the value that the leader of an election publishes.
package struct ProclaimValue: LockAction {
    package static let code = ActionCode(10, 4)
    package var seat = SeatName(.election, ""), token: UInt64 = 0, value = ""
    package init() {}
    package init(_ seat: SeatName, token: UInt64, value: String) {
        (self.seat, self.token, self.value) = (seat, token, value)
    }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&seat)
        try f.check(seat.kind == .election, "name", "must name an election")
        try f("token", &token)
        try f("value", &value, .bytes(0...Limits.seatValueBytes))
    }

    package var permission: Need { Need(.acquire, seat) }
    package func usesReserve(in _: Keyspace) -> Bool { true }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> SeatOutcome {
        guard var hold = state.hold(seat, token) else { throw .seat(.notHolder(seat, token: token)) }
        guard state.hasRoom else { throw .coordination(.full) }
        hold.value = value
        state.coordination.set(seat.hold(token), hold)
        state.coordination.news.append(.changed(seat.row))
        return .proclaimed(state.grant(seat, token, hold))
    }
}

/// Creates a semaphore or changes its number of permits, which may be fewer than are held.
package struct PutSemaphore: LockAction {
    package static let code = ActionCode(10, 5), needsRoom = true
    package var name = "", permits: UInt64 = 0
    package var seat: SeatName { SeatName(.semaphore, name) }
    package init() {}
    package init(_ name: String, permits: UInt64) { (self.name, self.permits) = (name, permits) }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.needed)
        try f("permits", &permits, .number(1...Int64(Limits.seatPermits)).needed)
    }

    package var permission: Need { Need(.write, seat) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> SeatOutcome {
        let stored = state.coordination.seat(seat)
        guard stored != nil || state.hasRoom else { throw .coordination(.full) }
        var row = stored ?? SeatRow()
        row.permits = permits
        state.coordination.set(seat, row)
        state.coordination.touch(seat)
        return .configured(permits: permits, held: row.held, isNew: stored == nil)
    }
}

/// Takes a lock from all its holders. A lock or an election passes to the next waiter; a semaphore is
/// deleted, and its waiters are rejected.
package struct BreakLock: LockAction {
    package static let code = ActionCode(10, 6)
    package var seat = SeatName(.lock, "")
    package init() {}
    package init(_ seat: SeatName) { self.seat = seat }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f.hidden(&seat) }

    package var permission: Need { Need(.write, seat) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> SeatOutcome {
        guard var row = state.coordination.seat(seat) else { throw .seat(.notFound(seat)) }
        let (holders, waiters) = (Int(row.holders), Int(row.waiters))
        if seat.kind == .semaphore {
            for key in state.coordination.keys(seat.queue) {
                state.coordination.sendAway(key, .notFound(seat))
            }
            row.permits = 0
            row.waiters = 0
        }
        state.coordination.disarm(row.delay)
        row.delay = 0
        state.coordination.set(seat, row)
        state.coordination.touch(seat)
        for key in state.coordination.keys(seat.holds) {
            if let hold: SeatHold = state.coordination.value(key) { state.giveBack(key, hold, .takenAway) }
        }
        return .cleared(holders: holders, waiters: seat.kind == .semaphore ? waiters : 0)
    }
}

extension Refusal {
    fileprivate static func seat(_ refusal: SeatRefusal) -> Refusal { .coordination(.seat(refusal)) }
}
