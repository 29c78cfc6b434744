// The leases that the node renews for connected clients. There may be one per connection, so they are indexed
// by connection, lease and due time to avoid scanning them all.
import NodeServices
import Primitives
import Store

/// A lease that the node renews for as long as its client stays connected.
struct LeaseHold {
    var lease: String
    /// The request that acquired a lock or similar resource under the lease, if any.
    var lockRequest: RequestID?
    var timeToLive: Instant.TimeAmount
    /// The command to run when the client disconnects; nil to let the lease expire.
    var onDisconnect: CoordinationCommand?
    /// The time of the next renewal.
    var renewAt: Instant
    /// The lease cannot expire before this time. It is one time to live after the last successful renewal was
    /// proposed.
    var validUntil: Instant
    /// The group member that the lease belongs to, if any.
    var member: HeldMember?

    /// When the lease must next be renewed, or be treated as possibly expired.
    var due: Instant { min(renewAt, validUntil) }
}

/// All leases that this node renews for its connected clients.
struct LeaseHolds {
    private var byHandle: [RequestHandle: LeaseHold] = [:]
    private var byLease: [RowKey: [RequestHandle]] = [:]
    /// The due times of the leases. An entry is stale if it differs from its `LeaseHold`'s current `due`.
    private var timers = TimerHeap<RequestHandle>()

    var isEmpty: Bool { byHandle.isEmpty }
    var count: Int { byHandle.count }
    /// The number of timer entries, including stale ones.
    var entryCount: Int { timers.count }
    /// The connections, in a deterministic order.
    var handles: [RequestHandle] { byHandle.keys.sorted { $0.slot < $1.slot } }

    /// Returns the requests that keep alive the lease identified by `row`.
    func handles(holding row: RowKey) -> [RequestHandle] { byLease[row] ?? [] }

    subscript(_ handle: RequestHandle) -> LeaseHold? {
        get { byHandle[handle] }
        set {
            let old = byHandle[handle]
            byHandle[handle] = newValue
            if old?.lease != newValue?.lease {
                if let old { unindex(old.lease, handle) }
                if let newValue { byLease[RowKey(.lease, newValue.lease), default: []].append(handle) }
            }
            if let newValue, old?.due != newValue.due { timers.insert(handle, at: newValue.due) }
            if timers.count > 4 * byHandle.count + 64 { rebuild() }
        }
    }

    /// Returns the earliest due time.
    mutating func nextDue() -> Instant {
        while let first = timers.first, byHandle[first.id]?.due != first.at { timers.removeFirst() }
        return timers.first?.at ?? .never
    }

    /// Removes and returns the requests whose leases are due for renewal or may have expired. The caller must
    /// reschedule or end each of them.
    mutating func takeDue(at now: Instant) -> [RequestHandle] {
        var (handles, seen): ([RequestHandle], Set<RequestHandle>) = ([], [])
        while nextDue() <= now, let first = timers.first {
            timers.removeFirst()
            if seen.insert(first.id).inserted { handles.append(first.id) }
        }
        return handles
    }

    private mutating func unindex(_ lease: String, _ handle: RequestHandle) {
        let row = RowKey(.lease, lease)
        byLease[row]?.removeAll { $0 == handle }
        if byLease[row]?.isEmpty == true { byLease[row] = nil }
    }

    private mutating func rebuild() {
        timers = TimerHeap()
        for (handle, hold) in byHandle { timers.insert(handle, at: hold.due) }
    }
}

extension HoldDescriptor {
    init(_ hold: LeaseHold, at now: Instant) {
        self.init(
            lease: hold.lease, lockRequest: hold.lockRequest, releasesOnDisconnect: hold.onDisconnect != nil,
            member: hold.member, timeToLive: hold.timeToLive, remaining: max(.zero, hold.validUntil - now))
    }
}
