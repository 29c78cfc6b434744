public import Primitives

/// A condition on a key that must hold for a command to take effect (RFC 9110, section 13).
public enum Precondition: Sendable, Equatable {
    /// The key exists and was last written at this revision (`If-Match: "42"`).
    case revision(Revision)
    /// The key does not exist (`If-None-Match: *`).
    case absent
    /// The key exists (`If-Match: *`).
    case exists
}

/// One write of a batch.
public struct BatchPut: Sendable, Equatable {
    /// The key; never empty.
    public var key: [UInt8]
    package var value: [UInt8]
    /// The value's content type, if any.
    public var type: String?
    /// Creates a write.
    public init(key: [UInt8], value: [UInt8], type: String? = nil) {
        self.key = key
        self.value = value
        self.type = type
    }
}

/// The operation of a command. It is atomic, and all its changes share one revision.
public enum Operation: Sendable, Equatable {
    /// Writes a value.
    case put(key: [UInt8], value: [UInt8], guard: Precondition?, returnPrevious: Bool)
    /// Deletes a key. A missing key is an error only if `mustExist` is set.
    case delete(key: [UInt8], guard: Precondition?, returnPrevious: Bool, mustExist: Bool)
    /// Deletes every key of a range at one revision.
    case deleteRange(KeyRange)
    /// Adds to a value that holds an `Int64` in decimal. A missing key counts as 0.
    case increment(key: [UInt8], by: Int64)
    /// Writes many values at one revision. `createOnly` skips existing keys. A repeated key is written once,
    /// with its last value (its first with `createOnly`).
    case batch([BatchPut], createOnly: Bool)
    /// Discards the revision history (old key versions) below a revision.
    case compact(Revision)
    /// Reads and writes that depend on conditions.
    case transaction(Transaction)
    /// Writes a value and attaches its key to a lease.
    case leasedPut(
        key: [UInt8], value: [UInt8], guard: Precondition?, returnPrevious: Bool, lease: LeaseChoice)
    /// A command on leases, locks, queues or other state outside the key-value store.
    case coordinate(CoordinationCommand)
    /// Wraps a put, with or without a lease, to set the value's content type.
    indirect case typed(String, Operation)
    /// Wraps an operation that is rejected unless these fencing tokens (1 to ``Limits/fenceCount``) are
    /// current when it is applied. Cannot be nested.
    indirect case fenced([Fence], Operation)
}

extension Operation {
    /// A copy of the operation with its content types removed, for clusters in which some node's release does
    /// not support them.
    public var withoutContentTypes: Operation {
        switch self {
        case .typed(_, let operation): operation
        case .fenced(let fences, let operation): .fenced(fences, operation.withoutContentTypes)
        case .batch(let puts, let createOnly) where puts.contains { $0.type != nil }:
            .batch(puts.map { BatchPut(key: $0.key, value: $0.value) }, createOnly: createOnly)
        default: self
        }
    }
}

/// The lease that a put attaches its key to.
public enum LeaseChoice: Sendable, Equatable {
    /// The lease with this id.
    case existing(String)
    /// The key's current lease, if any.
    case current
    /// A new lease just for this key, with this time to live. The lease is revoked when the key is deleted or
    /// overwritten.
    case dedicated(milliseconds: Int64)
}

/// The result of a put.
public struct PutOutcome: Sendable, Equatable {
    /// The revision of the write.
    public internal(set) var revision: Revision
    /// The revision at which the key was created.
    public internal(set) var createRevision: Revision
    /// The number of writes to the key since it was created.
    public internal(set) var version: UInt64
    /// Whether the key did not exist before.
    public var created: Bool { version == 1 }
    /// The key's previous version, if the request asked for it.
    public internal(set) var previous: Item?
    /// The lease that the key is attached to.
    public internal(set) var lease: String?

    /// Creates an outcome.
    public init(
        revision: Revision, createRevision: Revision, version: UInt64, previous: Item? = nil,
        lease: String? = nil
    ) {
        self.revision = revision
        self.createRevision = createRevision
        self.version = version
        self.previous = previous
        self.lease = lease
    }
}

/// The result of one write in a batch.
public enum BatchResult: Sendable, Equatable {
    /// Written at this revision.
    case put(Revision)
    /// Skipped, because the key exists and the batch is create-only.
    case exists
}

/// The result of applying a command. It is identical on every replica.
public enum Outcome: Sendable, Equatable {
    /// A value was written.
    case put(PutOutcome)
    /// `count` keys were deleted. If there were none, the revision is unchanged.
    case deleted(count: Int, revision: Revision, previous: Item?)
    /// A counter was incremented to `value`.
    case incremented(value: Int64, revision: Revision, version: UInt64)
    /// The results in the order of the batch; the revision is unchanged if nothing was written.
    case batch([BatchResult], revision: Revision)
    /// The revision history below this revision was discarded.
    case compacted(Revision)
    /// A transaction executed one of its branches. The revision is unchanged if nothing was written.
    case transaction(TransactionOutcome, revision: Revision)
    /// The stored outcome of `original`, an earlier request with the same idempotency key.
    indirect case replayed(Outcome, original: RequestID)
    /// The result of a coordination command. Indirect, because its payload is larger than the others.
    indirect case coordinated(CoordinationOutcome)
    /// The command was rejected and changed nothing. Indirect, because its payload is large.
    indirect case rejected(Rejection)
}

/// The reason that a command was rejected.
public enum Rejection: Error, Sendable, Equatable {
    /// The precondition failed. `current` is the key's revision, or nil if the key does not exist.
    case preconditionFailed(current: Revision?)
    /// The key to delete does not exist.
    case keyNotFound
    /// The value to increment is not an `Int64` in decimal.
    case notAnInteger
    /// The sum does not fit an `Int64`.
    case overflow
    /// The revision to compact to is already compacted.
    case compacted(compact: Revision, current: Revision)
    /// The revision to compact to is in the future.
    case futureRevision(current: Revision)
    /// A transaction was rejected.
    case transaction(TransactionRejection)
    /// A coordination command was rejected.
    case coordination(CoordinationRejection)
    /// A fencing token is stale. `current` is the token of the lock's oldest holder, or nil if the lock has
    /// no holder.
    case fenceStale(Fence, current: UInt64?)
    /// The request was cancelled before it was applied.
    case cancelled
    /// The idempotency key was already used for a different request.
    case keyReused
    /// The command cannot be decoded, or its key or value exceeds the format's limits.
    case malformedCommand
}

/// The reason that a read at a revision failed.
public enum ReadError: Error, Sendable, Equatable {
    /// The revision has been compacted. `compact` is the oldest readable revision.
    case compacted(compact: Revision, current: Revision)
    /// The revision is in the future.
    case future(current: Revision)
}
