package import Primitives

// A request that waits for a lock, or for the other parties at a barrier, expires unless a node confirms that
// its client is still connected. It begins with a lease of its own, so a short wait needs no further entry.
// The node then moves it to a lease that its waiters of equal lifetime share, and renews them all at once.
//
// The lease's timer decides when a waiter loses its place, and gets a grace period after an outage. The time
// in the log decides whether it may be granted anything, because a timer can fire late.

/// The lease of one or more waiting requests. Its ID is that of a request, and clients never see it.
package struct WaiterLease: FieldCodable, Equatable {
    /// How long an arrival at a barrier counts without its client. Like the following constants, it is part
    /// of the entries' effect.
    package static let arrivalLifetime: Int64 = 10_000
    /// A waiter keeps its place at least this long, which outlasts an election.
    package static let minRetention: Int64 = 5_000
    private static let maxLifetime: Int64 = 60_000
    /// A node notices only after this time that a client's host has vanished.
    private static let maxSilence: Int64 = 7_000
    private static let minValidity: Int64 = 3_000

    /// The waiters' time to live in milliseconds. Whole seconds keep the number of shared leases small.
    package private(set) var lifetime: Int64 = 0
    package private(set) var timer: UInt64 = 0
    fileprivate var renewedAt: WallTime = WallTime(milliseconds: 0)
    /// Whether a free lock waits for the next renewal.
    fileprivate var isBlocking: Bool = false

    package init() {}

    fileprivate init(timeToLive: Int64, at time: WallTime) {
        lifetime = min(max(timeToLive / 1_000, 1) * 1_000, Self.maxLifetime)
        renewedAt = time
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lifetime)
        try f.hidden(&timer)
        try f.hidden(&renewedAt)
        try f.hidden(&isBlocking)
    }

    /// Returns for how many milliseconds a renewal lets waiters of this lifetime be granted a lock.
    package static func validity(ofLifetime lifetime: Int64) -> Int64 {
        max(lifetime - maxSilence, min(lifetime, minValidity))
    }

    /// From this time on, a free lock waits for the next renewal or the expiry.
    package var validUntil: WallTime {
        WallTime(milliseconds: renewedAt.milliseconds + Self.validity(ofLifetime: lifetime))
    }

    /// From this time on, the waiters no longer count at a barrier.
    var expiresAt: WallTime { WallTime(milliseconds: renewedAt.milliseconds + lifetime) }

    /// Stops all grants until the client returns, for which it has only the shortest retention.
    fileprivate static func startSuspended(lifetime: Int64, id: RequestID, in state: inout Coordination) {
        var lease: WaiterLease = WaiterLease()
        lease.lifetime = lifetime
        lease.isBlocking = true
        lease.timer = state.arm(.waiterLease(id), milliseconds: minRetention)
        state.set(RowKey(.waiterLease, id), lease)
    }

    fileprivate mutating func restartTimer(id: RequestID, in state: inout Coordination) {
        state.disarm(timer)
        timer = state.arm(.waiterLease(id), milliseconds: max(lifetime, Self.minRetention))
        state.set(RowKey(.waiterLease, id), self)
    }
}

/// Confirms that the clients of a node's waiting requests are still connected.
package struct RenewWaiters: Action {
    package static let code: ActionCode = ActionCode(180, 1)
    /// The node's lease, which is created if necessary.
    package var lease: RequestID = .none
    package var lifetime: Int64 = 0
    /// The requests that move to this lease.
    package var joining: [RequestID] = []
    /// The requests whose clients have left. They keep their places for a retry, but are not renewed.
    package var leaving: [RequestID] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&lease)
        try f.hidden(&lifetime)
        try f.hidden(&joining)
        try f.hidden(&leaving)
    }

    /// Requires no permissions, because no route creates this action.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> Acknowledgement
    {
        let time: WallTime = state.lastTime
        state.coordination.renewWaiters(self, id: request, at: time)
        return Acknowledgement()
    }
}

/// Records that the client of a lock's waiter has closed its connection, but may repeat its request.
package struct SuspendWaiter: Action {
    package static let code: ActionCode = ActionCode(180, 2)
    package var waiter: RequestID = .none
    /// The reporting node's lease. A waiter that has moved to another node's is not suspended.
    package var lease: RequestID = .none
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&waiter)
        try f.hidden(&lease)
    }

    /// Requires no permissions, because no route creates this action.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> Acknowledgement
    {
        state.coordination.suspendWaiter(self, id: request)
        return Acknowledgement()
    }
}

extension RowKey {
    fileprivate init(_ kind: RowKind, _ id: RequestID, followedBy other: RequestID? = nil) {
        self.init(kind, id.high)
        append(id.low)
        guard let other else { return }
        append(other.high)
        append(other.low)
    }
}

extension Coordination {
    private func leaseID(ofWaiter request: RequestID) -> RequestID? { value(RowKey(.waiterLeaseID, request)) }

    private func waiterLease(_ id: RequestID) -> WaiterLease? { value(RowKey(.waiterLease, id)) }

    /// Returns the lease of a waiting request. Requests have none below format level 6.
    package func lease(ofWaiter request: RequestID) -> WaiterLease? {
        leaseID(ofWaiter: request).flatMap(waiterLease)
    }

    package func waiters(ofLease id: RequestID) -> [RequestID] {
        keys(RowKey(.leasedWaiter, id)).map {
            RequestID(high: $0.number(endingAt: $0.count - 8), low: $0.lastNumber)
        }
    }

    /// Gives a request that begins to wait a lease of its own.
    mutating func startLease(ofWaiter request: RequestID, timeToLive: Int64, at time: WallTime) {
        guard request != .none, leaseID(ofWaiter: request) == nil else { return }
        var lease: WaiterLease = WaiterLease(timeToLive: timeToLive, at: time)
        lease.restartTimer(id: request, in: &self)
        attachWaiter(request, to: request)
    }

    /// Detaches a request from its lease, which ends with its last waiter.
    mutating func detachWaiter(_ request: RequestID) {
        guard let id = leaseID(ofWaiter: request) else { return }
        remove(RowKey(.waiterLeaseID, request))
        remove(RowKey(.leasedWaiter, id, followedBy: request))
        guard first(RowKey(.leasedWaiter, id)) == nil, let lease = waiterLease(id) else { return }
        disarm(lease.timer)
        remove(RowKey(.waiterLease, id))
    }

    private mutating func attachWaiter(_ request: RequestID, to id: RequestID) {
        set(RowKey(.waiterLeaseID, request), id)
        set(RowKey(.leasedWaiter, id, followedBy: request))
    }

    /// Returns whether a waiter may be granted a lock. If not, its next renewal checks the lock again.
    mutating func confirmWaiter(_ request: RequestID, at time: WallTime) -> Bool {
        guard let id = leaseID(ofWaiter: request), var lease = waiterLease(id),
            lease.isBlocking || lease.validUntil <= time
        else { return true }
        lease.isBlocking = true
        set(RowKey(.waiterLease, id), lease)
        return false
    }

    /// `id` becomes the ID of the leaving requests' lease.
    fileprivate mutating func renewWaiters(_ renewal: RenewWaiters, id: RequestID, at time: WallTime) {
        let old: WaiterLease? = waiterLease(renewal.lease)
        // A request that has moved to another node's lease stays there.
        let leaving: [RequestID] = renewal.leaving.filter { leaseID(ofWaiter: $0) == renewal.lease }
        if var remains = old, !leaving.isEmpty {
            for request in leaving {
                detachWaiter(request)
                attachWaiter(request, to: id)
            }
            remains.restartTimer(id: id, in: &self)
        }
        for request in renewal.joining {
            guard let current = leaseID(ofWaiter: request), current != renewal.lease else { continue }
            detachWaiter(request)
            attachWaiter(request, to: renewal.lease)
            markLockDirty(ofWaiter: request)
        }
        guard first(RowKey(.leasedWaiter, renewal.lease)) != nil else { return }
        if let old { disarm(old.timer) }
        var lease: WaiterLease = WaiterLease(timeToLive: renewal.lifetime, at: time)
        lease.restartTimer(id: renewal.lease, in: &self)
        guard old?.isBlocking == true else { return }
        for request in waiters(ofLease: renewal.lease) { markLockDirty(ofWaiter: request) }
    }

    /// `id` becomes the ID of the waiter's lease.
    fileprivate mutating func suspendWaiter(_ suspension: SuspendWaiter, id: RequestID) {
        let waiter: RequestID = suspension.waiter
        guard let current = leaseID(ofWaiter: waiter), current == waiter || current == suspension.lease,
            row(of: waiter)?.kind == .lockWaiter, let lifetime = waiterLease(current)?.lifetime
        else { return }
        detachWaiter(waiter)
        attachWaiter(waiter, to: id)
        WaiterLease.startSuspended(lifetime: lifetime, id: id, in: &self)
    }

    private mutating func markLockDirty(ofWaiter request: RequestID) {
        if let row = row(of: request), row.kind == .lockWaiter { markDirty(LockID(of: row)) }
    }

    /// Handles the timer of a lease that was not renewed.
    mutating func expireWaiters(ofLease id: RequestID) {
        for request in waiters(ofLease: id) {
            guard let row = row(of: request) else { continue }
            if row.kind == .lockWaiter {
                rejectWaiter(row, .waiterExpired(LockID(of: row)))
            } else {
                withdrawArrival(row)
            }
        }
    }
}

extension Keyspace {
    /// Starts the lease of a lock waiter. It lasts as long as the lock would.
    mutating func startLease(ofLockWaiter waiter: LockWaiterRow) {
        if isPlanted(.waitersNeverExpire) { return }
        let timeToLive: Int64 = waiter.lease.flatMap { lease($0) }?.settings.timeToLive ?? waiter.timeToLive
        let time: WallTime = lastTime
        coordination.startLease(ofWaiter: waiter.request, timeToLive: timeToLive, at: time)
    }

    /// Makes the waiters and arrivals of earlier levels expire.
    mutating func startWaiterLeases() {
        for row in coordination.keys(RowKey(.lockWaiter)) {
            if let waiter: LockWaiterRow = coordination.value(row) { startLease(ofLockWaiter: waiter) }
        }
        let time: WallTime = lastTime
        coordination.limitAllArrivals(at: time)
    }
}
