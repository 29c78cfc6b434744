/// The store's limits. They affect the result of `apply`, so they must be the same on every replica of a
/// group.
public struct Limits: Sendable, Equatable {
    /// The revision history keeps at least this many of the newest revisions, unless ``historyBytes`` is
    /// exceeded.
    public var minimumRevisions: UInt64 = 10_000
    /// The revision history keeps at most this many of the newest revisions.
    public var maximumRevisions: UInt64 = 100_000
    /// Revisions younger than this many milliseconds are kept, within the bounds of ``minimumRevisions`` and
    /// ``maximumRevisions``.
    public var historyAge: Int64 = 300_000
    /// The maximum total size of old key versions in bytes. It overrides the other limits on the revision
    /// history.
    public var historyBytes: Int = 256 << 20
    /// Compaction is incremental: each command performs up to this many pending compaction steps, plus two
    /// for each key that it changes.
    public var stepsPerCommand: Int = 4
    /// The maximum number of compaction steps per command.
    public var maximumStepsPerCommand: Int = 1024
    /// A range deletion of more keys than this is added to the revision history later, this many keys at a
    /// time. The value does not affect the replicated state.
    public var deletionBatchSize: Int = 4_096

    /// Creates the default limits.
    public init() {}

    /// The maximum key length in bytes, fixed by the binary formats.
    public static let keyBytes = 65_535
    /// The maximum value length in bytes, fixed by the binary formats.
    public static let valueBytes = 16 << 20
    /// The maximum number of writes in a batch, fixed by the binary format.
    public static let batchCount = 65_536
    /// The maximum number of stored outcomes of requests with idempotency keys. The oldest are evicted first.
    public static let outcomeCount = 1_000_000
    /// The maximum total size of the stored outcomes of requests with idempotency keys: 256 MiB. The oldest
    /// are evicted first.
    public static let outcomeBytes = 256 << 20
    /// The maximum length of a lease id in bytes, fixed by the record layout.
    public static let leaseIDBytes = 100
    /// The maximum length of a content type in bytes.
    public static let contentTypeBytes = 127
    /// The maximum length in bytes of a key attached to a lease. It is lower than ``keyBytes`` because the
    /// lease's index stores the lease id together with the key.
    public static let leasedKeyBytes = keyBytes - leaseIDBytes - 2
    /// The maximum length in bytes of the name of a lock, queue or similar resource, or of a client that uses
    /// one.
    public static let nameBytes = 255
    /// The text that describes the worker name field in the error for a request that omits the field.
    package static let workerNameHint = "the name of the worker, 1 to \(nameBytes) bytes"
    /// The maximum length in bytes of the value that an election's leader publishes.
    public static let lockValueBytes = 4_096
    /// The maximum number of permits of a semaphore.
    public static let semaphorePermits: UInt64 = 1_000_000
    /// The maximum number of concurrent holders of one lock. Further clients wait.
    public static let lockHolders: UInt64 = 10_000
    /// The maximum number of waiters for one lock. Further requests are rejected.
    public static let lockWaiters: UInt64 = 10_000
    /// The maximum number of coordination rows. Commands that would add more are rejected.
    public static let coordinationRows = 4_000_000
    /// The maximum total size of coordination rows in bytes. Commands that would add more are rejected.
    public static let coordinationBytes = 1 << 30

    /// Returns whether a name is valid: 1 to ``nameBytes`` bytes, without control characters.
    public static func isValidName(_ name: String) -> Bool {
        !name.isEmpty && name.utf8.count <= nameBytes && name.utf8.allSatisfy { $0 > 31 && $0 != 127 }
    }

    /// Returns whether a lease id is valid: 1 to ``leaseIDBytes`` bytes, without control characters.
    public static func isValidLeaseID(_ id: String) -> Bool {
        !id.isEmpty && id.utf8.count <= leaseIDBytes && id.utf8.allSatisfy { $0 > 31 && $0 != 127 }
    }
}
