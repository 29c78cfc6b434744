// Leases held for connected clients, indexed by connection, lease and due time. There may be one per
// connection, so each event loop iteration must touch only the affected leases.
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
    /// The lease cannot expire before this time, which is counted from when the last applied renewal was
    /// proposed.
    var validUntil: Instant
    /// The group member that the lease belongs to, if any.
    var member: HeldMember?

    /// When the hold next needs attention.
    var due: Instant { min(renewAt, validUntil) }
}

/// A group member whose stream reports its assignments.
struct HeldMember {
    var group: String
    var worker: String
    /// The last generation sent on the stream.
    var generation: UInt64
}

/// All holds of this node.
struct LeaseHolds {
    private var byHandle: [RequestHandle: LeaseHold] = [:]
    private var byLease: [RowKey: [RequestHandle]] = [:]
    /// An entry is stale unless it matches its hold's due time.
    private var timers = TimerHeap<RequestHandle>()

    var isEmpty: Bool { byHandle.isEmpty }
    var count: Int { byHandle.count }
    /// The number of timer entries, including stale ones.
    var entryCount: Int { timers.count }
    /// The connections, in a deterministic order.
    var handles: [RequestHandle] { byHandle.keys.sorted { $0.slot < $1.slot } }

    /// Returns the connections that hold the lease with this row.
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

    /// Removes and returns the connections whose holds are due. The caller must reschedule or end each of
    /// them.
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
