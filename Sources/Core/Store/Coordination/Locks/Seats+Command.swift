import Primitives

// Waiters are not granted locks in the middle of a command. The command marks the locks that it changes, and
// their queues are processed after it has ended all its leases. A lock is therefore never granted under a
// lease that ends in the same command.

extension Keyspace {
    /// Grants an eligible request. A lease that is created for it belongs to `user`.
    mutating func grant(
        _ seat: SeatName, _ waiter: SeatWaiter, _ cause: SeatCause, user: String?
    ) -> SeatGrant {
        let lease = waiter.lease ?? grantLease(LeaseTerms(timeToLive: waiter.timeToLive), isPrivate: true).id
        if waiter.lease == nil { coordination.setOwner(user, ofLease: lease) }
        if isPlanted(.tokenRepeats) { coordination.lastNumber -= 1 }
        let token = coordination.nextNumber()
        let hold = SeatHold(
            request: waiter.request, owner: waiter.owner, mode: waiter.mode, permits: waiter.permits,
            value: waiter.value, lease: lease, since: lastTime, revision: revision)
        let row = seat.hold(token)
        coordination.set(row, hold)
        coordination.set(RowKey(token: token), bytes: row.bytes)
        coordination.hold(row, under: lease)
        if hold.request != .none { coordination.note(hold.request, in: row) }
        var state = coordination.seat(seat) ?? SeatRow()
        state.holders += 1
        state.held += hold.permits
        state.isHeldAlone = seat.kind != .semaphore && hold.mode == .write
        coordination.set(seat, state)
        coordination.tell(
            seat, waiter.owner, token, from: cause == .turn ? .waiting : .outside, to: .holding, cause)
        return grant(seat, token, hold)
    }

    /// Ends a hold that is released or revoked.
    mutating func giveBack(_ row: RowKey, _ hold: SeatHold, _ cause: SeatCause) {
        coordination.letGo(row, of: hold.lease)
        coordination.removeHold(row, hold, cause)
        endIfUnused(hold.lease)
    }

    /// Withdraws the waiter or releases the hold of an abandoned request.
    mutating func abandonSeat(_ row: RowKey) {
        if row.kind == .seatWaiter {
            coordination.removeWaiter(row, .withdrawn)
        } else if let hold: SeatHold = coordination.value(row) {
            if isPlanted(.abandonKeepsHold) { return }
            giveBack(row, hold, .withdrawn)
        }
    }

    /// Handles a waiter's timeout.
    mutating func endWait(_ row: RowKey) {
        let seat = SeatName(of: row)
        let block = block(seat, position: coordination.position(of: row))
        coordination.sendAway(row, .held(block))
    }

    /// Grants each lock that the command changed to its eligible waiters.
    mutating func grantSeats() {
        guard !coordination.touched.isEmpty else { return }
        let touched = coordination.touched.sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
        for row in touched { grantNext(SeatName(of: row)) }
        coordination.touched.removeAll(keepingCapacity: true)
    }

    private mutating func grantNext(_ seat: SeatName) {
        while let state = coordination.seat(seat), state.waiters > 0,
            let (row, value) = coordination.first(seat.queue)
        {
            let waiter: SeatWaiter = Coordination.decode(value)
            if seat.kind == .semaphore, waiter.permits > state.permits {
                coordination.sendAway(
                    row, .tooManyPermits(seat, wanted: waiter.permits, permits: state.permits))
                continue
            }
            guard state.admits(seat.kind, waiter.mode, permits: waiter.permits) else { return }
            let user = coordination.owner(ofWaiter: row)
            coordination.removeWaiter(row, nil)
            let grant = grant(seat, waiter, .turn, user: user)
            coordination.news.append(.settled(waiter.request, .seat(.granted(grant))))
        }
    }
}

extension Coordination {
    func seat(_ seat: SeatName) -> SeatRow? { value(seat.row) }

    mutating func set(_ seat: SeatName, _ state: SeatRow) {
        if state.isIdle { remove(seat.row) } else { set(seat.row, state) }
        news.append(.changed(seat.row))
    }

    /// Marks a lock so that its queue is processed before the command ends.
    mutating func touch(_ seat: SeatName) { touched.insert(seat.row) }

    /// Returns a waiter's 1-based position in its queue.
    func position(of row: RowKey) -> Int { countRows(from: SeatName(of: row).queue, to: row) + 1 }

    mutating func enqueue(
        _ request: SeatRequest, _ id: RequestID, at time: WallTime, _ state: SeatRow
    ) -> RowKey {
        let row = request.seat.waiter(priority: request.priority, nextNumber())
        var waiter = SeatWaiter(request, id, at: time)
        waiter.timer = arm(.seatWait(row), milliseconds: request.wait)
        set(row, waiter)
        if let lease = waiter.lease { hold(row, under: lease) }
        if id != .none { note(id, in: row) }
        var state = state
        state.waiters += 1
        set(request.seat, state)
        tell(request.seat, request.owner, 0, from: .outside, to: .waiting, .queued)
        return row
    }

    fileprivate mutating func tell(
        _ seat: SeatName, _ owner: String, _ token: UInt64, from: ContenderState, to: ContenderState,
        _ cause: SeatCause
    ) {
        news.append(.stepped(.seat(seat, owner: owner, token: token, from: from, to: to, cause)))
    }

    /// Removes a waiter from its queue. `cause` is nil if it is being granted the lock.
    fileprivate mutating func removeWaiter(_ row: RowKey, _ cause: SeatCause?) {
        guard let waiter: SeatWaiter = value(row) else { return }
        let seat = SeatName(of: row)
        disarm(waiter.timer)
        if let lease = waiter.lease { letGo(row, of: lease) }
        if waiter.request != .none { forget(waiter.request) }
        remove(row)
        removeOwner(ofWaiter: row)
        if let cause { tell(seat, waiter.owner, 0, from: .waiting, to: .outside, cause) }
        if var state = self.seat(seat) {
            state.waiters -= 1
            set(seat, state)
        }
        touch(seat)
    }

    /// Removes a waiter from its queue and completes its request with a rejection.
    mutating func sendAway(_ row: RowKey, _ reason: SeatRefusal) {
        guard let waiter: SeatWaiter = value(row) else { return }
        let cause: SeatCause =
            switch reason {
            case .held: .waitOver
            case .leaseEnded: .leaseEnded
            default: .refused
            }
        defer { news.append(.settled(waiter.request, .seat(.gaveUp(reason)))) }
        if isPlanted(.timedOutStaysInLine), cause == .waitOver { return }
        removeWaiter(row, cause)
    }

    /// Removes a hold without changing its lease.
    fileprivate mutating func removeHold(_ row: RowKey, _ hold: SeatHold, _ cause: SeatCause) {
        let seat = SeatName(of: row)
        tell(seat, hold.owner, row.lastNumber, from: .holding, to: .outside, cause)
        remove(row)
        remove(RowKey(token: row.lastNumber))
        if hold.request != .none { forget(hold.request) }
        if var state = self.seat(seat) {
            state.holders -= 1
            state.held -= hold.permits
            state.isHeldAlone = false
            set(seat, state)
        }
        if isPlanted(.releaseForgetsQueue) { return }
        touch(seat)
    }

    /// Removes a holder or waiter whose lease has ended.
    mutating func endSeat(_ row: RowKey, delay: Int64) {
        let seat = SeatName(of: row)
        if let waiter: SeatWaiter = row.kind == .seatWaiter ? value(row) : nil {
            if isPlanted(.grantsUnderDeadLease) { return }
            return sendAway(row, .leaseEnded(seat, lease: waiter.lease ?? ""))
        }
        guard let hold: SeatHold = value(row) else { return }
        if delay > 0, seat.kind != .semaphore, var state = self.seat(seat) {
            // Restart with the longer of the two delays, so that neither is cut short.
            let old = state.delay == 0 ? nil : value(RowKey(.timer, state.delay), as: TimerRow.self)
            disarm(state.delay)
            if old == nil || hold.mode == .write { state.delayedMode = hold.mode }
            state.delay = arm(.seatDelay(seat.row), milliseconds: max(delay, old?.duration ?? 0))
            set(seat, state)
        }
        removeHold(row, hold, .leaseEnded)
    }

    /// Ends the lock delay that followed a lease's expiry.
    mutating func endDelay(_ row: RowKey) {
        let seat = SeatName(of: row)
        guard var state = self.seat(seat) else { return }
        state.delay = 0
        set(seat, state)
        touch(seat)
    }
}

extension SeatWaiter {
    /// Creates a waiter for a new request, without a timer.
    init(_ request: SeatRequest, _ id: RequestID, at time: WallTime) {
        self.init(
            request: id, owner: request.owner, mode: request.mode, permits: request.permits,
            value: request.value, lease: request.lease, timeToLive: request.timeToLive, timer: 0, since: time)
    }
}
