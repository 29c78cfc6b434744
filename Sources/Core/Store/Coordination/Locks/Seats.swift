public import Primitives

// Elections and semaphores are kinds of lock: each has holders and a wait queue, and they differ only in
// their admission rule. The queue is strictly ordered. An admissible request still waits behind earlier
// waiters, so readers cannot starve a writer, and small requests cannot starve a large one.
//
// Each grant carries a fencing token greater than all earlier ones (Gray and Cheriton 1989 rely on time
// alone; Chubby, OSDI 2006, section 2.4, calls the token a sequencer). Every hold is attached to a lease and
// ends with it.

/// The kind of a lock.
public enum SeatKind: UInt8, Sendable, CaseIterable {
    /// A lock: one writer, or any number of readers.
    case lock = 1
    /// An election: one leader, which publishes a value.
    case election = 2
    /// A semaphore: any number of holders, up to its total permits.
    case semaphore = 3
}

/// Identifies a lock, election or semaphore.
public struct SeatName: Hashable, Sendable {
    /// The kind of lock.
    public var kind: SeatKind
    /// The lock's name: see ``Limits/isValidName(_:)``.
    public var name: String
    package init(_ kind: SeatKind, _ name: String) {
        self.kind = kind
        self.name = name
    }
}

/// The mode in which a lock is held.
public enum SeatMode: UInt8, CaseIterable, Sendable {
    /// Exclusive. Elections and semaphores always use this mode, and it has no meaning for them.
    case write = 1
    /// Shared with other readers.
    case read = 2
}

/// A request to acquire a lock, election or semaphore.
public struct SeatRequest: Sendable, Equatable {
    package var seat: SeatName
    /// The client's name, up to ``Limits/nameBytes`` bytes. It may be empty.
    public var owner: String
    /// The requested lock mode.
    public var mode: SeatMode
    /// The number of semaphore permits, or 1 for other kinds.
    public var permits: UInt64
    /// Candidates with a higher priority are elected first, regardless of waiting time. 0 for other kinds.
    public var priority: UInt64
    /// The value that the leader publishes, up to ``Limits/lockValueBytes`` bytes.
    public var value: String
    /// The lease to attach the hold to, or nil to create a private one.
    public var lease: String?
    /// The time to live of the private lease in milliseconds. Unused if `lease` is set.
    public var timeToLive: Int64
    /// How long to wait, in milliseconds. 0 means not at all.
    public var wait: Int64

    package init(
        _ seat: SeatName, owner: String = "", mode: SeatMode = .write, permits: UInt64 = 1,
        priority: UInt64 = 0, value: String = "", lease: String? = nil, timeToLive: Int64 = 30_000,
        wait: Int64 = 0
    ) {
        self.seat = seat
        self.owner = owner
        self.mode = mode
        self.permits = permits
        self.priority = priority
        self.value = value
        self.lease = lease
        self.timeToLive = timeToLive
        self.wait = wait
    }
}

/// A granted hold on a lock, election or semaphore.
public struct SeatGrant: Sendable, Equatable {
    package let seat: SeatName
    /// The fencing token.
    public let token: UInt64
    /// The holder's name.
    public let owner: String
    /// The lock mode.
    public let mode: SeatMode
    /// The number of permits held.
    public let permits: UInt64
    /// The value that the leader publishes.
    public let value: String
    /// The lease that the hold is attached to.
    public let lease: Lease
    /// The log time of the grant.
    public let since: WallTime
    /// The store's revision at the time of the grant.
    public let revision: Revision
    /// The number of free permits of the semaphore.
    public let available: UInt64
}

/// The result of a lock command.
public enum SeatOutcome: Sendable, Equatable {
    /// The lock was acquired.
    case granted(SeatGrant)
    /// The request is queued at this 1-based position.
    case waiting(position: Int)
    /// The request waited and then failed for this reason.
    case gaveUp(SeatRefusal)
    /// True if the token was current. False if the hold was already released or revoked.
    case released(Bool)
    /// The hold's lease was renewed.
    case renewed(SeatGrant)
    /// The leader's value was updated.
    case proclaimed(SeatGrant)
    /// The semaphore was created or resized.
    case configured(permits: UInt64, held: UInt64, isNew: Bool)
    /// The holds were revoked. `waiters` is the number of waiters that were rejected.
    case cleared(holders: Int, waiters: Int)
}

/// The reason that a lock command was rejected.
public enum SeatRefusal: Sendable, Equatable {
    /// Other clients hold the lock or are ahead in the queue.
    case held(SeatBlock)
    /// The token does not belong to a current holder.
    case notHolder(SeatName, token: UInt64)
    /// The lock does not exist: it has no holder or waiter.
    case notFound(SeatName)
    /// The wait queue is full: see ``Limits/lockWaiters``.
    case tooManyWaiters(SeatName)
    /// The request is for more permits than the semaphore has.
    case tooManyPermits(SeatName, wanted: UInt64, permits: UInt64)
    /// The request's lease ended while it was waiting.
    case leaseEnded(SeatName, lease: String)
}

/// Describes why a lock could not be acquired.
public struct SeatBlock: Sendable, Equatable {
    package let seat: SeatName
    /// The oldest holder, or nil if there is none.
    public let holder: SeatGrant?
    /// The 1-based queue position that the request had or would have had.
    public let position: Int
    /// The number of free permits of the semaphore.
    public let available: UInt64
}

// MARK: - Rows

/// The row of a semaphore, or of a lock or election that is in use.
struct SeatRow: Coded, Equatable {
    /// A semaphore's total permits, or 0 for other kinds.
    var permits: UInt64 = 0
    /// The total permits of all holders.
    var held: UInt64 = 0
    var holders: UInt64 = 0
    var waiters: UInt64 = 0
    /// Whether the lock is held exclusively.
    var isHeldAlone = false
    /// The timer of the lock delay that follows the expiry of a holder's lease, or 0 if there is none.
    var delay: UInt64 = 0
    /// The mode of the hold that caused the lock delay.
    var delayedMode = SeatMode.write

    /// Whether the row has no state and can be removed.
    var isIdle: Bool { permits == 0 && holders == 0 && waiters == 0 && delay == 0 }
    /// The number of free permits.
    var available: UInt64 { permits > held ? permits - held : 0 }

    /// Returns whether a request at the head of the queue can be granted.
    func admits(_ kind: SeatKind, _ mode: SeatMode, permits wanted: UInt64) -> Bool {
        guard holders < Limits.seatHolders else { return false }
        if isPlanted(.writerJoinsReaders), kind == .lock, mode == .write { return !isHeldAlone && delay == 0 }
        return switch (kind, mode) {
        case (.semaphore, _): wanted <= available
        case (.lock, .read): !isHeldAlone && (delay == 0 || delayedMode == .read)
        case (.lock, .write), (.election, _): holders == 0 && delay == 0
        }
    }
}

/// The row of a lock's holder.
struct SeatHold: Coded, Equatable {
    var request: RequestID
    var owner: String
    var mode: SeatMode
    var permits: UInt64
    var value: String
    var lease: String
    var since: WallTime
    var revision: Revision
}

/// The row of a lock's waiter.
struct SeatWaiter: Coded, Equatable {
    var request: RequestID
    var owner: String
    var mode: SeatMode
    var permits: UInt64
    var value: String
    /// The client's lease, or nil to create a private one.
    var lease: String?
    var timeToLive: Int64
    /// The timer that ends the wait.
    var timer: UInt64
    var since: WallTime
}

extension RowKey {
    /// Returns the prefix of all rows of one row kind and lock kind.
    static func seats(_ row: RowKind, of kind: SeatKind) -> RowKey {
        RowKey(bytes: [row.rawValue, SeatName.letter(of: kind)])
    }
}

extension SeatName {
    fileprivate static func letter(of kind: SeatKind) -> UInt8 { kind.rawValue + 64 }

    /// The name used in row keys, prefixed with a letter for the lock kind.
    private var text: String { String(UnicodeScalar(Self.letter(of: kind))) + name }

    /// The row key on which all changes to the lock are notified, including those of its holders and waiters.
    public var row: RowKey { RowKey(.seat, text) }
    var holds: RowKey { RowKey(.seatHold, text) }
    var queue: RowKey { RowKey(.seatWaiter, text) }

    func hold(_ token: UInt64) -> RowKey { RowKey(.seatHold, text, token) }

    /// Returns a waiter's row key. Waiters sort by descending priority, then by number.
    func waiter(priority: UInt64, _ number: UInt64) -> RowKey {
        var row = RowKey(.seatWaiter, text, UInt64.max - priority)
        row.append(number)
        return row
    }

    /// Returns the row prefix of all locks of one kind whose names begin with `prefix`.
    static func rows(_ kind: SeatKind, prefix: String) -> RowKey {
        RowKey(bytes: [RowKind.seat.rawValue, kind.rawValue + 64] + prefix.utf8)
    }

    /// Extracts the lock's id from one of its row keys.
    init(of row: RowKey) {
        guard let kind = SeatKind(rawValue: row.bytes[1] &- 64) else {
            preconditionFailure("not a lock row: \(row)")
        }
        self.init(kind, String(decoding: row.bytes.dropFirst(2).prefix { $0 != 0 }, as: UTF8.self))
    }
}

extension RowKey {
    /// Creates the key of the row that maps a fencing token to its hold.
    init(token: UInt64) { self.init(.seatToken, token) }
}
