public import Primitives

// What can be asked about things that are held.

/// A thing as it stands.
public struct SeatState: Sendable, Equatable {
    package let seat: SeatName
    /// A semaphore's permits; 0 for anything else.
    public let permits: UInt64
    /// How many of them are held.
    public let held: UInt64
    /// How many hold it.
    public let holderCount: Int
    /// How many wait for it.
    public let waiterCount: Int
    /// The timer until whose end nobody gets it, since a lease expired under which it was held; nil: none.
    public let delay: UInt64?
    /// How many permits are free.
    public var available: UInt64 { permits > held ? permits - held : 0 }
}

/// Somebody who waits.
public struct SeatCandidate: Sendable, Equatable {
    /// Who.
    public let owner: String
    /// How a lock is wanted.
    public let mode: SeatMode
    /// How many permits are.
    public let permits: UInt64
    /// What a candidate has to tell.
    public let value: String
    /// The candidate's priority.
    public let priority: UInt64
    /// The log's time when the wait began.
    public let since: WallTime
    /// The place in the queue, from 1 on.
    public let position: Int
    /// The timer that ends the wait.
    public let timer: UInt64
}

extension Keyspace {
    /// A thing as it stands; nil if nobody holds it or waits for it, unless it is a semaphore.
    public func seat(_ seat: SeatName) -> SeatState? {
        coordination.seat(seat).map { SeatState(seat, $0) }
    }

    /// Things of a kind whose names begin with `prefix`, in the order of their names, from the one after
    /// `last` on.
    public func seats(
        _ kind: SeatKind, prefix: String = "", after last: String? = nil, limit: Int
    ) -> [SeatState] {
        var found: [SeatState] = []
        let rows = SeatName.rows(kind, prefix: prefix)
        coordination.forEach(rows, after: last.map { SeatName(kind, $0).row }) { key, value in
            guard found.count < limit else { return false }
            found.append(SeatState(SeatName(of: key), Coordination.decode(value)))
            return true
        }
        return found
    }

    /// Who holds a thing, in the order in which they got it.
    public func holders(of seat: SeatName, limit: Int) -> [SeatGrant] {
        var found: [SeatGrant] = []
        guard limit > 0 else { return found }
        coordination.forEach(seat.holds) { key, value in
            found.append(grant(seat, key.lastNumber, Coordination.decode(value)))
            return found.count < limit
        }
        return found
    }

    /// Who waits for a thing, in the order in which they will get it.
    public func queue(of seat: SeatName, limit: Int) -> [SeatCandidate] {
        var found: [SeatCandidate] = []
        guard limit > 0 else { return found }
        coordination.forEach(seat.queue) { key, value in
            let waiter: SeatWaiter = Coordination.decode(value)
            let priority = RowKey(bytes: [UInt8](key.bytes.dropLast(8))).lastNumber
            found.append(
                SeatCandidate(
                    owner: waiter.owner, mode: waiter.mode, permits: waiter.permits, value: waiter.value,
                    priority: .max - priority, since: waiter.since, position: found.count + 1,
                    timer: waiter.timer))
            return found.count < limit
        }
        return found
    }

    /// Whether a thing is held with this token now.
    public func isHeld(_ seat: SeatName, token: UInt64) -> Bool { coordination.has(seat.hold(token)) }

    /// What somebody holds with this token; nil if it is not held with it.
    public func grant(of seat: SeatName, token: UInt64) -> SeatGrant? {
        hold(seat, token).map { grant(seat, token, $0) }
    }

    /// How it stands with a request that waits for something or holds it; nil if it does neither.
    public func seatOutcome(of request: RequestID) -> SeatOutcome? {
        guard request != .none, let row = coordination.row(of: request) else { return nil }
        switch row.kind {
        case .seatWaiter: return .waiting(position: coordination.position(of: row))
        case .seatHold: return grant(of: SeatName(of: row), token: row.lastNumber).map { .granted($0) }
        default: return nil
        }
    }

    func hold(_ seat: SeatName, _ token: UInt64) -> SeatHold? { coordination.value(seat.hold(token)) }

    func grant(_ seat: SeatName, _ token: UInt64, _ hold: SeatHold) -> SeatGrant {
        guard let lease = lease(hold.lease) else { preconditionFailure("\(seat) is held without a lease") }
        return SeatGrant(
            seat: seat, token: token, owner: hold.owner, mode: hold.mode, permits: hold.permits,
            value: hold.value, lease: lease, since: hold.since, revision: hold.revision,
            available: coordination.seat(seat)?.available ?? 0)
    }

    /// What stands in the way of somebody who has this place in the queue.
    func block(_ seat: SeatName, position: Int) -> SeatBlock {
        SeatBlock(
            seat: seat, holder: holders(of: seat, limit: 1).first, position: position,
            available: coordination.seat(seat)?.available ?? 0)
    }
}

extension SeatState {
    init(_ seat: SeatName, _ row: SeatRow) {
        self.init(
            seat: seat, permits: row.permits, held: row.held, holderCount: Int(row.holders),
            waiterCount: Int(row.waiters), delay: row.delay == 0 ? nil : row.delay)
    }
}
