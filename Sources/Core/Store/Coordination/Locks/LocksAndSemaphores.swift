public import Primitives

// Elections and semaphores are kinds of lock: each has holders and a wait queue, and they differ only in who
// may hold them at the same time. A request never overtakes earlier waiters, so readers cannot starve a
// writer, and small requests cannot starve a large one.
//
// Each grant carries a fencing token greater than all earlier ones (a sequencer in Chubby, OSDI 2006, section
// 2.4; Gray and Cheriton 1989 rely on time alone). Every holder is attached to a lease and loses the lock
// when the lease ends.

/// The kind of a lock.
public enum LockKind: UInt8, Sendable, CaseIterable {
    /// A lock: one writer, or any number of readers.
    case lock = 1
    /// An election: one leader, which publishes a value.
    case election = 2
    /// A semaphore: any number of holders, up to its total permits.
    case semaphore = 3
}

/// Identifies a lock, election or semaphore.
public struct LockID: Hashable, Sendable {
    /// The kind of lock.
    public var kind: LockKind
    /// The lock's name: see ``Limits/isValidName(_:)``.
    public var name: String
    package init(_ kind: LockKind, _ name: String) {
        self.kind = kind
        self.name = name
    }
}

/// The mode in which a lock is held.
public enum LockMode: UInt8, CaseIterable, Sendable {
    /// Exclusive access. Elections and semaphores always store this mode but ignore it.
    case write = 1
    /// Shared with other readers.
    case read = 2
}

/// A request to acquire a lock, election or semaphore.
public struct LockRequest: Sendable, Equatable {
    package var lock: LockID
    /// The client's name, up to ``Limits/nameBytes`` bytes. It may be empty.
    public var owner: String
    /// The requested lock mode.
    public var mode: LockMode
    /// The number of semaphore permits, or 1 for other kinds.
    public var permits: UInt64
    /// The priority of an election candidate. Higher priorities are elected first, regardless of waiting
    /// time. 0 for locks and semaphores.
    public var priority: UInt64
    /// The value that the election's winner publishes, up to ``Limits/lockValueBytes`` bytes.
    public var value: String
    /// The lease under which the lock will be held, or nil to create a lease just for this lock.
    public var lease: String?
    /// The time to live in milliseconds of the lease that is created if `lease` is nil.
    public var timeToLive: Int64
    /// How long to wait, in milliseconds. 0 means not at all.
    public var wait: Int64

    package init(
        _ lock: LockID, owner: String = "", mode: LockMode = .write, permits: UInt64 = 1,
        priority: UInt64 = 0, value: String = "", lease: String? = nil, timeToLive: Int64 = 30_000,
        wait: Int64 = 0
    ) {
        self.lock = lock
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

/// Describes one client's possession of a lock, election or semaphore.
public struct LockGrant: Sendable, Equatable {
    package internal(set) var lock: LockID
    /// The fencing token.
    public internal(set) var token: UInt64
    /// The holder's name.
    public internal(set) var owner: String
    /// The lock mode.
    public internal(set) var mode: LockMode
    /// The number of permits held.
    public internal(set) var permits: UInt64
    /// For an election, the value that its leader publishes.
    public internal(set) var value: String
    /// The lease under which the lock is held.
    public internal(set) var lease: Lease
    /// The time at which the lock was granted, taken from the leader's timestamp on the log entry.
    public internal(set) var since: WallTime
    /// The store's revision at the time of the grant.
    public internal(set) var revision: Revision
    /// The number of free permits of the semaphore.
    public internal(set) var available: UInt64
    /// The authenticated holder. Only reads look it up, so it is neither stored nor compared.
    package var user: String?

    /// Compares everything but the user.
    public static func == (a: LockGrant, b: LockGrant) -> Bool {
        (a.lock, a.token, a.owner, a.mode, a.permits) == (b.lock, b.token, b.owner, b.mode, b.permits)
            && (a.value, a.lease, a.since, a.revision, a.available)
                == (b.value, b.lease, b.since, b.revision, b.available)
    }
}

/// The result of a lock command.
public enum LockOutcome: Sendable, Equatable {
    /// The lock was acquired.
    case granted(LockGrant)
    /// The request is queued at this 1-based position.
    case waiting(position: Int)
    /// The request waited and then failed for this reason.
    case waitFailed(LockRejection)
    /// The result of a release: true if the token was current, false if the lock had already been released or
    /// revoked.
    case released(Bool)
    /// The holder's lease was renewed.
    case renewed(LockGrant)
    /// The value that the election's leader publishes was updated.
    case proclaimed(LockGrant)
    /// The semaphore was created or resized.
    case configured(permits: UInt64, held: UInt64, isNew: Bool)
    /// The lock was forcibly released from `holders` holders, and `waiters` waiters were rejected.
    case cleared(holders: Int, waiters: Int)
}

/// The reason that a lock command was rejected.
public enum LockRejection: Sendable, Equatable {
    /// Other clients hold the lock or are ahead in the queue.
    case held(LockConflict)
    /// The token does not belong to a current holder.
    case notHolder(LockID, token: UInt64)
    /// The lock does not exist: it has no holder or waiter.
    case notFound(LockID)
    /// The wait queue is full: see ``Limits/lockWaiters``.
    case tooManyWaiters(LockID)
    /// The request is for more permits than the semaphore has.
    case tooManyPermits(LockID, requested: UInt64, permits: UInt64)
    /// The request's lease ended while it was waiting.
    case leaseEnded(LockID, lease: String)
    /// No node confirmed in time that the waiting client was still connected.
    case waiterExpired(LockID)
    /// After a restore, an earlier client may still believe that it holds this key as a lock.
    case delayedKey([UInt8], RestoreDelay)
}

/// Describes why a lock could not be acquired.
public struct LockConflict: Sendable, Equatable {
    package internal(set) var lock: LockID
    /// The oldest holder, or nil if there is none.
    public internal(set) var holder: LockGrant?
    /// The 1-based queue position that the request had or would have had.
    public internal(set) var position: Int
    /// The number of free permits of the semaphore.
    public internal(set) var available: UInt64
    package var restoreDelay: RestoreDelay?
}

// MARK: - Rows

/// The row of a semaphore, or of a lock or election that is in use.
struct LockRow: FieldCodable, Equatable {
    /// A semaphore's total permits, or 0 for other kinds.
    var permits: UInt64 = 0
    /// The total permits of all holders.
    var held: UInt64 = 0
    var holders: UInt64 = 0
    var waiters: UInt64 = 0
    /// Whether the lock is held exclusively.
    var isExclusive = false
    /// The timer that keeps the lock unavailable for a while after a holder's lease expired (the lock delay),
    /// or 0 if there is none.
    var delay: UInt64 = 0
    /// The lock mode (read or write) of the holder whose expired lease started the `delay` timer.
    var delayedMode = LockMode.write

    /// Whether the row has no state and can be removed.
    var isIdle: Bool { permits == 0 && holders == 0 && waiters == 0 && delay == 0 }
    /// The number of free permits.
    var available: UInt64 { permits > held ? permits - held : 0 }

    /// Returns whether a request at the head of the queue can be granted.
    func admits(_ kind: LockKind, _ mode: LockMode, permits requested: UInt64) -> Bool {
        guard holders < Limits.lockHolders else { return false }
        if isPlanted(.writerJoinsReaders), kind == .lock, mode == .write { return !isExclusive && delay == 0 }
        return switch (kind, mode) {
        case (.semaphore, _): requested <= available
        case (.lock, .read): !isExclusive && (delay == 0 || delayedMode == .read)
        case (.lock, .write), (.election, _): holders == 0 && delay == 0
        }
    }
}

/// The row of a lock's holder.
struct LockHolderRow: FieldCodable, Equatable {
    var request: RequestID
    var owner: String
    var mode: LockMode
    var permits: UInt64
    var value: String
    var lease: String
    var since: WallTime
    var revision: Revision
}

/// The row of a lock's waiter.
struct LockWaiterRow: FieldCodable, Equatable {
    var request: RequestID
    var owner: String
    var mode: LockMode
    var permits: UInt64
    var value: String
    /// The lease that the client supplied, or nil to create a lease just for this lock when it is granted.
    var lease: String?
    var timeToLive: Int64
    /// The timer that ends the wait.
    var timer: UInt64
    var since: WallTime
}

extension RowKey {
    /// Returns the prefix of all rows of one row kind and lock kind.
    static func locks(_ row: RowKind, of kind: LockKind) -> RowKey {
        RowKey(bytes: [row.rawValue, LockID.letter(of: kind)])
    }
}

extension LockID {
    fileprivate static func letter(of kind: LockKind) -> UInt8 { kind.rawValue + 64 }

    /// The name used in row keys, prefixed with a letter for the lock kind.
    private var text: String { String(UnicodeScalar(Self.letter(of: kind))) + name }

    /// The key of the lock's own row. Changes to the lock's holders and waiters are also notified under this
    /// key.
    public var row: RowKey { RowKey(.lock, text) }
    var holds: RowKey { RowKey(.lockHolder, text) }
    var queue: RowKey { RowKey(.lockWaiter, text) }

    func hold(_ token: UInt64) -> RowKey { RowKey(.lockHolder, text, token) }

    /// Returns a waiter's row key. Waiters sort by descending priority, then by sequence number (arrival
    /// order).
    func waiter(priority: UInt64, _ number: UInt64) -> RowKey {
        var row = RowKey(.lockWaiter, text, UInt64.max - priority)
        row.append(number)
        return row
    }

    /// Returns the row prefix of all locks of one kind whose names begin with `prefix`.
    static func rows(_ kind: LockKind, prefix: String) -> RowKey {
        RowKey(bytes: [RowKind.lock.rawValue, kind.rawValue + 64] + prefix.utf8)
    }

    /// Extracts the lock's id from one of its row keys.
    init(of row: RowKey) {
        guard let kind = LockKind(rawValue: row.bytes[1] &- 64) else {
            preconditionFailure("expected the row key of a lock, but got \(row)")
        }
        self.init(kind, String(decoding: row.bytes.dropFirst(2).prefix { $0 != 0 }, as: UTF8.self))
    }
}

extension RowKey {
    /// Creates the key of the row that maps a fencing token to its holder's row.
    init(token: UInt64) { self.init(.lockToken, token) }
}
