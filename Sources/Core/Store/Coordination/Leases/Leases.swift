public import Primitives

// Leases (Gray and Cheriton, "Leases: an efficient fault-tolerant mechanism for distributed file cache
// consistency", 1989): a right that ends by itself unless it is renewed. Keys and holds that were put under a
// lease end with it, all at one revision.

/// What is asked for with a new lease.
public struct LeaseTerms: Sendable, Equatable {
    /// What becomes of the keys under a lease when it ends.
    public enum End: UInt8, Sendable {
        /// They are deleted.
        case delete = 1
        /// They stay, and belong to no lease.
        case release = 2
    }

    /// The id; nil to be given one.
    public var id: String?
    /// How long it lasts without being renewed, in milliseconds.
    public var timeToLive: Int64
    /// What becomes of its keys.
    public var end: End
    /// For how long a lock that was held under it is not given to others after it has expired, in
    /// milliseconds.
    public var lockDelay: Int64
    /// What the client calls it.
    public var name: String
    /// What the client wants to be remembered with it.
    public var meta: String

    package init(
        id: String? = nil, timeToLive: Int64, end: End = .delete, lockDelay: Int64 = 0, name: String = "",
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

/// A lease as it stands in the state.
public struct Lease: Sendable, Equatable {
    /// Under what it is known.
    public internal(set) var id: String
    /// What it was granted for; the time to live is that of the last renewal.
    public internal(set) var terms: LeaseTerms
    /// The number of its running timer; another one after each renewal.
    public internal(set) var timer: UInt64
    /// The store's revision when it was granted.
    public internal(set) var grantedRevision: Revision
    /// The log's time when it was granted.
    public internal(set) var grantedAt: WallTime
    /// Whether it was made for one key or hold, and ends with that.
    public internal(set) var isPrivate: Bool
}

/// What became of a lease.
public enum LeaseOutcome: Sendable, Equatable {
    /// It was granted.
    case granted(Lease)
    /// Its time began anew.
    case renewed(Lease)
    /// It has ended, and with it so many keys and holds, at this revision.
    case revoked(keys: Int, holds: Int, revision: Revision)
}

extension Lease: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        id = try reader.string()
        terms = try LeaseTerms(reading: &reader)
        timer = try reader.varint()
        grantedRevision = try reader.counter()
        grantedAt = WallTime(milliseconds: try reader.signed())
        isPrivate = try reader.bool()
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(id, terms, timer, grantedRevision, grantedAt.milliseconds, isPrivate)
    }
}

// MARK: - State machine

extension Keyspace {
    /// Whether coordination may hold more rows.
    var hasRoom: Bool {
        coordination.count < Limits.coordinationRows && coordination.byteCount < Limits.coordinationBytes
    }

    /// The lease with this id, nil if there is none.
    public func lease(_ id: String) -> Lease? { coordination.value(RowKey(.lease, id)) }

    /// Leases in the order of their ids, from the one after `cursor` on.
    public func leases(after cursor: String? = nil, limit: Int) -> [Lease] {
        coordination.things(.lease, after: cursor, limit: limit)
    }

    /// The rows of what is held under a lease.
    func holds(ofLease id: String, limit: Int = .max) -> [RowKey] {
        let prefix = RowKey(.leasedHold, id)
        return coordination.keys(prefix, limit: limit).map {
            RowKey(bytes: [UInt8]($0.bytes.dropFirst(prefix.bytes.count)))
        }
    }

    /// Makes a lease. The caller has seen to it that there is none with its id.
    mutating func grantLease(_ terms: LeaseTerms, isPrivate: Bool) -> Lease {
        var id = terms.id
        while id == nil {
            // A client may have chosen a name like ours.
            let made = "l-" + String(coordination.nextNumber(), radix: 36)
            if !coordination.has(RowKey(.lease, made)) { id = made }
        }
        let name = id ?? ""
        let lease = Lease(
            id: name, terms: terms, timer: coordination.arm(.lease(name), milliseconds: terms.timeToLive),
            grantedRevision: revision, grantedAt: lastTime, isPrivate: isPrivate)
        coordination.set(RowKey(.lease, name), lease)
        coordination.news.append(.stepped(.lease(name, .granted)))
        return lease
    }

    /// Begins a lease's time anew, with another time to live if one is given; nil if there is no such lease.
    mutating func renewLease(_ id: String, timeToLive: Int64? = nil) -> Lease? {
        guard var lease = lease(id) else { return nil }
        if isPlanted(.renewalKeepsTimer) { lease.timer = 0 }
        coordination.disarm(lease.timer)
        if let timeToLive, timeToLive != lease.terms.timeToLive {
            lease.terms.timeToLive = timeToLive
            // Whoever renews it for a connection looks again.
            coordination.news.append(.changed(RowKey(.lease, id)))
        }
        lease.timer = coordination.arm(.lease(id), milliseconds: lease.terms.timeToLive)
        coordination.set(RowKey(.lease, id), lease)
        return lease
    }

    /// Ends leases, with their keys at one revision and their holds. Ids that are not known are passed over.
    mutating func endLeases(_ ids: [String], haveExpired: Bool = false) -> (keys: Int, holds: Int) {
        var ended: [Lease] = []
        var holdCount = 0
        for id in ids {
            guard let lease = lease(id) else { continue }
            coordination.disarm(lease.timer)
            coordination.removeLease(id)
            coordination.news.append(.changed(RowKey(.lease, id)))
            coordination.news.append(.stepped(.lease(id, haveExpired ? .expired : .revoked)))
            ended.append(lease)
            if isPlanted(.expiryLeavesKeys), haveExpired { ended.removeLast() }
            for hold in holds(ofLease: id) {
                coordination.remove(RowKey(.leasedHold, id, hold.bytes))
                coordination.endHold(
                    hold, delay: haveExpired ? lease.terms.lockDelay : 0, at: lastTime)
                holdCount += 1
            }
        }
        return (endKeys(of: ended), holdCount)
    }

    /// A private lease ends with the last of what is under it.
    mutating func endIfUnused(_ id: String) {
        guard let lease = lease(id), lease.isPrivate, coordination.first(RowKey(.leasedKey, id)) == nil,
            coordination.first(RowKey(.leasedHold, id)) == nil
        else { return }
        coordination.disarm(lease.timer)
        coordination.removeLease(id)
        coordination.news.append(.changed(RowKey(.lease, id)))
        coordination.news.append(.stepped(.lease(id, .unused)))
    }
}

extension Coordination {
    /// Puts a thing under a lease, whose id must be known.
    mutating func hold(_ row: RowKey, under id: String) { set(RowKey(.leasedHold, id, row.bytes)) }

    /// A thing is not under a lease any more, because it was given back.
    mutating func letGo(_ row: RowKey, of id: String) { remove(RowKey(.leasedHold, id, row.bytes)) }

    /// A thing ends since the lease has ended under which it was held; its row is still there.
    mutating func endHold(_ row: RowKey, delay: Int64, at time: WallTime) {
        switch row.kind {
        case .barrierMember: endBarrierHold(row)
        case .seatHold, .seatWaiter: endSeat(row, delay: delay)
        case .worker: endWorker(row, at: time)
        case .participant: endParticipant(row)
        case .groupMember: endMember(row)
        default: preconditionFailure("no hold: \(row)")
        }
    }
}

// MARK: - Binary form

extension LeaseTerms: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        id = try reader.next()
        timeToLive = try reader.signed()
        guard let end = End(rawValue: try reader.byte()) else { throw .malformed }
        self.end = end
        lockDelay = try reader.signed()
        name = try reader.string()
        meta = try reader.string()
        guard timeToLive > 0, lockDelay >= 0, id.map(Limits.isLeaseID) ?? true else { throw .malformed }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.values(id, timeToLive, end.rawValue, lockDelay, name, meta)
    }
}
