// What is held for connected clients, found by connection, by lease and by when it must be seen to: there may
// be as many as connections, and each turn is to look only at those that it is about.
import Primitives
import Store

/// Something that is held under a lease for as long as a client stays connected, and renewed meanwhile.
struct Hold {
    var lease: String
    /// The request by which a lock or the like is held under the lease, if that is what is held.
    var seat: RequestID?
    var timeToLive: Instant.Span
    /// What is done when the client is gone; nil: the lease's time runs out.
    var atEnd: CoordinationCommand?
    /// When it is renewed next.
    var renewAt: Instant
    /// Until when it is certain that the lease has not expired: counted from when the last renewal that was
    /// applied had been asked for.
    var isSafeUntil: Instant
    /// The member of a group that the lease is for, if that is what is held.
    var member: HeldMember?

    /// When it must be seen to.
    var due: Instant { min(renewAt, isSafeUntil) }
}

/// A member of a group, whose stream tells what it owns.
struct HeldMember {
    var group: String
    var worker: String
    /// The last generation that the stream was told.
    var generation: UInt64
}

/// Everything that is held.
struct Holds {
    private var byHandle: [RequestHandle: Hold] = [:]
    private var byLease: [RowKey: [RequestHandle]] = [:]
    /// An entry counts only if it tells when its hold is due.
    private var agenda = Agenda<RequestHandle>()

    var isEmpty: Bool { byHandle.isEmpty }
    var count: Int { byHandle.count }
    /// How many entries stand for them, outdated ones included.
    var entryCount: Int { agenda.count }
    /// The connections, in a fixed order.
    var handles: [RequestHandle] { byHandle.keys.sorted { $0.slot < $1.slot } }

    /// The connections for which a lease is held, by the lease's row.
    func handles(holding row: RowKey) -> [RequestHandle] { byLease[row] ?? [] }

    subscript(_ handle: RequestHandle) -> Hold? {
        get { byHandle[handle] }
        set {
            let old = byHandle[handle]
            byHandle[handle] = newValue
            if old?.lease != newValue?.lease {
                if let old { leave(old.lease, handle) }
                if let newValue { byLease[RowKey(.lease, newValue.lease), default: []].append(handle) }
            }
            if let newValue, old?.due != newValue.due { agenda.insert(handle, at: newValue.due) }
            if agenda.count > 4 * byHandle.count + 64 { rebuild() }
        }
    }

    /// When the first must be seen to.
    mutating func nextDue() -> Instant {
        while let first = agenda.first, byHandle[first.id]?.due != first.at { agenda.removeFirst() }
        return agenda.first?.at ?? .never
    }

    /// The connections whose holds must be seen to. Each must be given its next time, or end.
    mutating func takeDue(at now: Instant) -> [RequestHandle] {
        var (handles, taken): ([RequestHandle], Set<RequestHandle>) = ([], [])
        while nextDue() <= now, let first = agenda.first {
            agenda.removeFirst()
            if taken.insert(first.id).inserted { handles.append(first.id) }
        }
        return handles
    }

    private mutating func leave(_ lease: String, _ handle: RequestHandle) {
        let row = RowKey(.lease, lease)
        byLease[row]?.removeAll { $0 == handle }
        if byLease[row]?.isEmpty == true { byLease[row] = nil }
    }

    private mutating func rebuild() {
        agenda = Agenda()
        for (handle, hold) in byHandle { agenda.insert(handle, at: hold.due) }
    }
}
