public import Primitives

// Leases (Gray and Cheriton, "Leases: an efficient fault-tolerant mechanism for distributed file cache
// consistency", 1989) expire unless they are renewed. Keys and holds (a client's possession of a lock or a
// similar resource) can be attached to a lease. They end with the lease, all at one revision.

/// The parameters of a lease.
public struct LeaseSettings: Sendable, Equatable {
    /// The action taken on a lease's keys when the lease expires or is revoked.
    public enum EndAction: UInt8, Sendable {
        /// The keys are deleted.
        case delete = 1
        /// The keys are kept and detached from the lease.
        case release = 2
    }

    /// The lease id, or nil to generate one.
    public var id: String?
    /// How long the lease lasts without renewal, in milliseconds.
    public var timeToLive: Int64
    /// The action taken on the keys when the lease ends.
    public var end: EndAction
    /// After the lease expires, its locks cannot be acquired for this many milliseconds.
    public var lockDelay: Int64
    /// A label chosen by the client.
    public var name: String
    /// Opaque client metadata.
    public var meta: String

    package init(
        id: String? = nil, timeToLive: Int64, end: EndAction = .delete, lockDelay: Int64 = 0,
        name: String = "",
        meta: String = ""
    ) {
        self.id = id
        self.timeToLive = timeToLive
        self.end = end
        self.lockDelay = lockDelay
        self.name = name
        self.meta = meta
    }
}

/// The stored state of a lease.
public struct Lease: Sendable, Equatable {
    /// The ``timer`` of a session without a time to live.
    static let noTimer: UInt64 = 0

    /// The lease's id.
    public internal(set) var id: String
    /// The lease's parameters. The time to live is that of the last renewal.
    public internal(set) var settings: LeaseSettings
    /// The number of the lease's timer. It changes with each renewal.
    public internal(set) var timer: UInt64
    /// The store's revision when the lease was granted.
    public internal(set) var grantedRevision: Revision
    /// The time at which the lease was granted, taken from the leader's timestamp on the log entry.
    public internal(set) var grantedAt: WallTime
    /// Whether the lease was created implicitly for one key or held resource, such as a lock, and ends with
    /// that key or resource.
    public internal(set) var isPrivate: Bool
    /// Whether a conditional put created this private lease, so that its key may serve as a lock.
    var hasLockKey: Bool = false
    /// Whether renewals are rejected, because what the lease holds was taken away.
    package internal(set) var isExpiring: Bool = false
}

/// The result of a lease command.
public enum LeaseOutcome: Sendable, Equatable {
    /// The lease was granted.
    case granted(Lease)
    /// The lease was renewed.
    case renewed(Lease)
    /// The lease was revoked at this revision. `keys` and `holds` count the keys and the held resources, such
    /// as locks, that were attached to it.
    case revoked(keys: Int, holds: Int, revision: Revision)
}

extension Lease: FieldCodable {
    private enum Kind: UInt8 {
        case explicit, implicit, lockKey
    }

    /// A bit in the kind's byte; from level 6.
    private static let expiringFlag: UInt8 = 0x80

    package init() {
        self.init(
            id: "", settings: LeaseSettings(), timer: 0, grantedRevision: .zero,
            grantedAt: WallTime(milliseconds: 0), isPrivate: false)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &settings, &timer)
        try f.hidden(&grantedRevision, &grantedAt)
        let kind: Kind = hasLockKey ? .lockKey : isPrivate ? .implicit : .explicit
        var byte: UInt8 = isExpiring ? kind.rawValue | Self.expiringFlag : kind.rawValue
        try f.hidden(&byte)
        let stored: Kind? = Kind(rawValue: byte & ~Self.expiringFlag)
        try f.check(stored != nil)
        isExpiring = byte & Self.expiringFlag != 0
        (isPrivate, hasLockKey) = (stored != .explicit, stored == .lockKey)
    }
}

// MARK: - State machine

extension Keyspace {
    /// Whether the coordination state is below its row and size limits.
    var hasCapacity: Bool {
        coordination.count < Limits.coordinationRows && coordination.byteCount < Limits.coordinationBytes
    }

    /// Returns the lease with this id, or nil if there is none.
    public func lease(_ id: String) -> Lease? { coordination.value(RowKey(.lease, id)) }

    /// Returns leases in id order, starting after `cursor`.
    public func leases(after cursor: String? = nil, limit: Int) -> [Lease] {
        coordination.resources(.lease, after: cursor, limit: limit)
    }

    /// Returns the row keys of the resources, such as locks, that are held under a lease.
    func holds(ofLease id: String, limit: Int = .max) -> [RowKey] {
        let prefix = RowKey(.leasedHold, id)
        return coordination.keys(prefix, limit: limit).map {
            RowKey(bytes: [UInt8]($0.bytes.dropFirst(prefix.count)))
        }
    }

    /// Creates a lease. The caller has checked that its id is unused.
    mutating func grantLease(_ settings: LeaseSettings, isPrivate: Bool, hasLockKey: Bool = false) -> Lease {
        var id = settings.id
        while id == nil {
            // Skip generated ids that are taken: a client may have chosen an id in the same format.
            var generated = "l-" + String(coordination.nextNumber(), radix: 36)
            // A request is routed by its key, so an ID must not also name a lease of another shard.
            if let shard: UInt64 = coordination.value(RowKey(.shardIndex)) { generated += ".\(shard)" }
            if !coordination.contains(RowKey(.lease, generated)) { id = generated }
        }
        if !isPrivate || hasLockKey { recordLockLease(milliseconds: settings.timeToLive, ofKey: hasLockKey) }
        let name = id ?? ""
        let lease = Lease(
            id: name, settings: settings,
            timer: coordination.arm(.lease(name), milliseconds: settings.timeToLive),
            grantedRevision: revision, grantedAt: lastTime, isPrivate: isPrivate, hasLockKey: hasLockKey)
        coordination.set(RowKey(.lease, name), lease)
        coordination.notifications.append(.transitioned(.lease(name, .granted)))
        return lease
    }

    /// Restarts a lease's timer, optionally with a new time to live. Returns nil if it cannot be renewed.
    mutating func renewLease(_ id: String, timeToLive: Int64? = nil) -> Lease? {
        guard var lease = lease(id), !lease.isExpiring else { return nil }
        if lease.timer == Lease.noTimer, timeToLive == nil { return lease }
        if isPlanted(.renewalKeepsTimer) { lease.timer = 0 }
        coordination.disarm(lease.timer)
        if let timeToLive, timeToLive != lease.settings.timeToLive {
            lease.settings.timeToLive = timeToLive
            if canHoldLock(lease) { recordLockLease(milliseconds: timeToLive, ofKey: lease.hasLockKey) }
            // Notify any keep-alive connection that the time to live has changed.
            coordination.notifications.append(.changed(RowKey(.lease, id)))
        }
        lease.timer = coordination.arm(.lease(id), milliseconds: lease.settings.timeToLive)
        coordination.set(RowKey(.lease, id), lease)
        return lease
    }

    /// Ends leases, releases the resources (such as locks) held under them, and deletes or detaches their
    /// keys at one revision. Unknown ids are ignored.
    mutating func endLeases(_ ids: [String], haveExpired: Bool = false) -> (keys: Int, holds: Int) {
        var ended: [Lease] = []
        var holdCount = 0
        for id in ids {
            guard let lease = lease(id) else { continue }
            coordination.disarm(lease.timer)
            coordination.removeLease(id)
            coordination.notifications.append(.changed(RowKey(.lease, id)))
            coordination.notifications.append(.transitioned(.lease(id, haveExpired ? .expired : .revoked)))
            if !lease.isPrivate { endSession(id) }
            ended.append(lease)
            if isPlanted(.expiryLeavesKeys), haveExpired { ended.removeLast() }
            for hold in holds(ofLease: id) {
                coordination.remove(RowKey(.leasedHold, id, hold.bytes))
                coordination.endHold(
                    hold, delay: haveExpired ? lease.settings.lockDelay : 0, at: lastTime)
                holdCount += 1
            }
        }
        return (endKeys(of: ended), holdCount)
    }

    /// Ends a private lease (one created implicitly for a key or lock) once nothing is attached to it.
    mutating func endIfUnused(_ id: String) {
        guard let lease = lease(id), lease.isPrivate, coordination.first(RowKey(.leasedKey, id)) == nil,
            coordination.first(RowKey(.leasedHold, id)) == nil
        else { return }
        coordination.disarm(lease.timer)
        coordination.removeLease(id)
        coordination.notifications.append(.changed(RowKey(.lease, id)))
        coordination.notifications.append(.transitioned(.lease(id, .unused)))
    }
}

extension Coordination {
    /// Attaches a held resource, such as a lock, to a lease. The lease must exist.
    mutating func attachHold(_ row: RowKey, under id: String) { set(RowKey(.leasedHold, id, row.bytes)) }

    /// Detaches a released resource, such as a lock, from its lease.
    mutating func detachHold(_ row: RowKey, of id: String) { remove(RowKey(.leasedHold, id, row.bytes)) }

    /// Releases a held resource, such as a lock, because its lease has ended. The holder's row still exists
    /// when this is called.
    mutating func endHold(_ row: RowKey, delay: Int64, at time: WallTime) {
        switch row.kind {
        case .barrierMember: endBarrierHold(row)
        case .lockHolder, .lockWaiter: endLockHold(row, delay: delay)
        case .worker: endWorker(row, at: time)
        case .participant: removeParticipant(row, at: time)
        case .groupMember, .fencedMember: removeGroupMember(row)
        default:
            preconditionFailure(
                "expected the row of a resource held under a lease, such as a lock, but got row \(row)")
        }
    }
}

// MARK: - Binary encoding

extension LeaseSettings.EndAction: BinaryCodable {}

extension LeaseSettings: FieldCodable {
    package init() { self.init(timeToLive: 0) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id, &timeToLive, &end)
        try f.hidden(&lockDelay, &name, &meta)
        try f.check(timeToLive > 0 && lockDelay >= 0 && id.map(Limits.isValidLeaseID) ?? true)
    }
}
