import Primitives

@testable import Store

/// A simple reference model of locks, elections and semaphores.
struct SeatModel: Equatable {
    struct Party: Equatable {
        var request: UInt64
        var mode: SeatMode
        var permits: UInt64
        var priority: UInt64
        var lease: String?
    }

    struct Thing: Equatable {
        var permits: UInt64 = 0
        var holders: [Party] = []
        var queue: [Party] = []
        var delay: SeatMode?

        func admits(_ kind: SeatKind, _ party: Party) -> Bool {
            switch kind {
            case .semaphore: return party.permits + holders.reduce(0) { $0 + $1.permits } <= permits
            case .lock where party.mode == .read:
                return holders.allSatisfy { $0.mode == .read } && delay != .write
            case .lock, .election: return holders.isEmpty && delay == nil
            }
        }
    }

    var things: [SeatName: Thing] = [:]

    mutating func acquire(_ request: SeatRequest, _ id: UInt64, leaseExists: Bool) {
        var thing = things[request.seat] ?? Thing()
        guard leaseExists else { return }
        if request.seat.kind == .semaphore, request.permits > thing.permits { return }
        let party = Party(
            request: id, mode: request.mode, permits: request.permits, priority: request.priority,
            lease: request.lease)
        if thing.queue.isEmpty, thing.admits(request.seat.kind, party) {
            thing.holders.append(party)
        } else if request.wait > 0 {
            let place = thing.queue.firstIndex { $0.priority < party.priority } ?? thing.queue.count
            thing.queue.insert(party, at: place)
        }
        things[request.seat] = thing
    }

    /// Removes the holders and waiters that match the predicate.
    mutating func end(_ isEnded: (Party) -> Bool) {
        for name in things.keys {
            things[name]?.holders.removeAll { isEnded($0) }
            things[name]?.queue.removeAll { isEnded($0) }
        }
    }

    mutating func expire(_ lease: String, delay: Int64) {
        for (name, thing) in things where delay > 0 && name.kind != .semaphore {
            for holder in thing.holders where holder.lease == lease {
                things[name]?.delay = thing.delay == .write ? .write : holder.mode
            }
        }
        end { $0.lease == lease }
    }

    /// Grants the locks to all eligible waiters.
    mutating func settle() {
        for (name, var thing) in things {
            while let first = thing.queue.first {
                if name.kind == .semaphore, first.permits > thing.permits {
                    thing.queue.removeFirst()
                    continue
                }
                guard thing.admits(name.kind, first) else { break }
                thing.holders.append(thing.queue.removeFirst())
            }
            things[name] = thing
        }
    }
}

extension Keyspace {
    /// Returns the holders and waiters stored in the rows, in order.
    func claimRequests(of seat: SeatName) -> (holders: [UInt64], queue: [UInt64]) {
        var holders: [UInt64] = []
        var queue: [UInt64] = []
        coordination.forEach(seat.holds) { _, value in
            let hold: SeatHold = Coordination.decode(value)
            holders.append(hold.request.low)
            return true
        }
        coordination.forEach(seat.queue) { _, value in
            let waiter: SeatWaiter = Coordination.decode(value)
            queue.append(waiter.request.low)
            return true
        }
        return (holders, queue)
    }

    /// Describes any inconsistency in the lock rows, or returns nil if none is missing or left over. At most
    /// one lease, timer or request may belong to anything else.
    func flawOfSeats() -> String? {
        let rows = coordination
        var (holds, waiters, underLease, timers) = (0, 0, 0, rows.count(RowKey(.lease)))
        for kind in SeatKind.allCases {
            for state in seats(kind, limit: .max) {
                let seat = state.seat
                let (holders, queue) = (self.holders(of: seat, limit: .max), rows.keys(seat.queue))
                let held = holders.reduce(0) { $0 + $1.permits }
                guard state.holderCount == holders.count, state.held == held,
                    state.waiterCount == queue.count
                else { return "\(seat) is counted wrong" }
                for grant in holders {
                    let row = seat.hold(grant.token)
                    guard rows.has(RowKey(.leasedHold, grant.lease.id, row.bytes)),
                        rows.bytes(RowKey(token: grant.token)) == row.bytes,
                        let hold: SeatHold = rows.value(row), rows.row(of: hold.request) == row
                    else { return "rows are missing of \(grant)" }
                }
                for row in queue {
                    guard let waiter: SeatWaiter = rows.value(row), rows.row(of: waiter.request) == row,
                        rows.has(RowKey(.timer, waiter.timer)),
                        waiter.lease.map({ rows.has(RowKey(.leasedHold, $0, row.bytes)) }) ?? true
                    else { return "rows are missing of a waiter for \(seat)" }
                    if waiter.lease != nil { underLease += 1 }
                }
                if let delay = state.delay {
                    guard rows.has(RowKey(.timer, delay)) else { return "no timer for \(seat)" }
                    timers += 1
                }
                holds += holders.count
                waiters += queue.count
            }
        }
        guard rows.count(RowKey(.leasedHold)) == holds + underLease else { return "holds left over" }
        guard rows.count(RowKey(.seatToken)) == holds else { return "tokens left over" }
        guard rows.count(RowKey(.seatHold)) == holds else { return "holders left over" }
        guard rows.count(RowKey(.seatWaiter)) == waiters else { return "waiters left over" }
        guard rows.count(RowKey(.request)) == holds + waiters else { return "requests left over" }
        guard rows.timerCount == timers + waiters else { return "timers left over" }
        return rows.touched.isEmpty ? nil : "a queue was not looked at"
    }
}
