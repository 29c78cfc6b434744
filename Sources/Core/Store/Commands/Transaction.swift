/// A conditional, atomic group of reads and writes: Sinfonia's minitransaction (SOSP 2007), as in etcd's
/// `Txn`.
///
/// All conditions, including nested ones, are evaluated on the state before the transaction. The writes share
/// one revision and never change a key twice. A read sees the writes of earlier steps.
public struct Transaction: Sendable, Equatable {
    /// The conditions, all of which must hold. An empty list always holds.
    public var conditions: [Condition]
    /// The steps to execute if the conditions hold.
    public var then: [Step]
    /// The steps to execute if a condition fails. If nil, a failed condition rejects a top-level transaction,
    /// and makes a nested one do nothing.
    public var otherwise: [Step]?

    /// Creates a transaction.
    public init(conditions: [Condition] = [], then: [Step], otherwise: [Step]? = nil) {
        self.conditions = conditions
        self.then = then
        self.otherwise = otherwise
    }

    /// A comparison operator, with the stored value on the left and the supplied value on the right.
    public enum Comparison: UInt8, Sendable, Equatable, CaseIterable {
        case equal = 0
        case notEqual, less, atMost, greater, atLeast

        /// Evaluates the comparison on numbers.
        public func holds(_ actual: UInt64, _ operand: UInt64) -> Bool {
            switch self {
            case .equal: actual == operand
            case .notEqual: actual != operand
            case .less: actual < operand
            case .atMost: actual <= operand
            case .greater: actual > operand
            case .atLeast: actual >= operand
            }
        }

        /// Evaluates the comparison on bytes, in lexicographic order.
        public func holds(_ actual: [UInt8], _ operand: [UInt8]) -> Bool {
            if actual == operand { return holds(0, 0) }
            return actual.lexicographicallyPrecedes(operand) ? holds(0, 1) : holds(1, 0)
        }
    }

    /// A condition of a transaction. For a missing key, the revisions and version are 0 and every value
    /// comparison fails.
    public enum Condition: Sendable, Equatable {
        /// Compares the key's value.
        case value(key: [UInt8], Comparison, [UInt8])
        /// Compares the revision of the key's last write.
        case revision(key: [UInt8], Comparison, UInt64)
        /// Compares the revision at which the key was created.
        case createRevision(key: [UInt8], Comparison, UInt64)
        /// Compares the number of writes since the key was created.
        case version(key: [UInt8], Comparison, UInt64)
        /// Compares the number of keys in a range.
        case count(KeyRange, Comparison, UInt64)
        /// Tests whether the key is attached to this lease. The empty id matches a key that is missing or has
        /// no lease.
        case lease(key: [UInt8], String, expected: Bool)
        /// Tests whether the lease exists.
        case leaseExists(String, expected: Bool)
        /// Tests whether the fencing token is current.
        case held(Fence, expected: Bool)
    }

    /// One operation in a transaction.
    public indirect enum Step: Sendable, Equatable {
        /// Writes a value.
        case put(key: [UInt8], value: [UInt8], returnPrevious: Bool)
        /// Deletes a key. A missing key is not an error.
        case delete(key: [UInt8], returnPrevious: Bool)
        /// Deletes all keys of a range.
        case deleteRange(KeyRange)
        /// Adds to a value that holds an `Int64` in decimal. A missing key counts as 0.
        case increment(key: [UInt8], by: Int64)
        /// Reads a key.
        case get(key: [UInt8])
        /// Reads the first keys of a range, at most `limit`.
        case list(KeyRange, limit: Int)
        /// Executes a nested transaction.
        case transaction(Transaction)
        /// Adds a message to a queue.
        case enqueue(queue: String, NewMessage)
        /// Acknowledges a queue message.
        case acknowledge(queue: String, Receipt)
        /// Publishes a message, or acknowledges those of a subscriber.
        case topic(TopicStep)
        /// Takes a participant's step. It has an effect only as the last operation.
        case participant(ParticipantStep)
        /// Writes a value and attaches its key to a lease. The key is limited to ``Limits/leasedKeyBytes``
        /// bytes.
        case leasedPut(key: [UInt8], value: [UInt8], returnPrevious: Bool, lease: LeaseChoice)

        /// The key range that this step writes, not counting nested transactions, or nil if it writes no key.
        var written: KeyRange? {
            switch self {
            case .put(let key, _, _), .delete(let key, _), .increment(let key, _),
                .leasedPut(let key, _, _, _):
                .only(key)
            case .deleteRange(let range): range
            case .get, .list, .transaction, .enqueue, .acknowledge, .topic, .participant: nil
            }
        }
    }

    /// The maximum number of steps, and of conditions, including all branches and nested transactions. Fixed
    /// by the binary format.
    public static let maxSteps = 128
    /// The maximum nesting depth, including the outermost transaction. Fixed by the binary format.
    public static let maxDepth = 8
    /// The maximum number of keys that a list step reads. Fixed by the binary format.
    public static let maxListCount = 1000
    /// The maximum total size of the data that a transaction reads. A transaction that reads more is
    /// rejected.
    public static let maxReadBytes = 8 << 20

    /// Whether no step of any branch writes.
    public var isReadOnly: Bool {
        (then + (otherwise ?? [])).allSatisfy { step in
            switch step {
            case .get, .list: true
            case .put, .delete, .deleteRange, .increment, .enqueue, .acknowledge, .topic, .leasedPut,
                .participant:
                false
            case .transaction(let nested): nested.isReadOnly
            }
        }
    }

    /// A key that two steps of the same branch could both write, or nil if there is none. Such a transaction
    /// is rejected, because its writes share one revision and a revision changes a key only once.
    public var overlap: [UInt8]? {
        for branch in [then, otherwise ?? []] {
            if let key = Self.overlap(in: branch) { return key }
        }
        return nil
    }

    private static func overlap(in branch: [Step]) -> [UInt8]? {
        var written = KeyRangeSet()
        for (index, step) in branch.enumerated() {
            if case .transaction(let nested) = step, let key = nested.overlap { return key }
            // Only one branch of a nested transaction runs, so its two branches may write the same keys.
            let added = step.writes
            for range in added where written.overlaps(range) {
                for other in branch[..<index].flatMap(\.writes) where range.overlaps(other) {
                    return range.start.lexicographicallyPrecedes(other.start) ? other.start : range.start
                }
            }
            for range in added { written.insert(range) }
        }
        return nil
    }
}

extension Transaction.Step {
    /// All key ranges that the step may write, including those of nested steps.
    fileprivate var writes: [KeyRange] {
        guard case .transaction(let nested) = self else { return written.map { [$0] } ?? [] }
        return (nested.then + (nested.otherwise ?? [])).flatMap(\.writes)
    }
}

extension KeyRange {
    /// Returns whether the ranges intersect.
    func overlaps(_ other: KeyRange) -> Bool {
        !isEmpty && !other.isEmpty && ends(after: other.start) && other.ends(after: start)
    }
}

/// The result of a transaction.
public struct TransactionOutcome: Sendable, Equatable {
    /// Whether all conditions held.
    public internal(set) var succeeded: Bool
    /// The results of the executed steps, in order. Empty if no branch was executed.
    public internal(set) var results: [Result]
    /// The conditions that did not hold.
    public internal(set) var failed: [FailedCondition]

    /// The result of one step.
    public indirect enum Result: Sendable, Equatable {
        /// A write, with the same outcome as the standalone command.
        case wrote(Outcome)
        /// The key that was read, nil if it does not exist.
        case item(Item?)
        /// The keys that were read, and whether the range has more.
        case items([Item], more: Bool)
        /// A nested transaction.
        case transaction(TransactionOutcome)
    }

    /// Creates an outcome.
    public init(succeeded: Bool, results: [Result], failed: [FailedCondition] = []) {
        self.succeeded = succeeded
        self.results = results
        self.failed = failed
    }
}

/// A condition that did not hold.
public struct FailedCondition: Sendable, Equatable {
    /// The index of the condition in its transaction.
    public internal(set) var index: Int
    /// The value that the condition found: a revision, version, key count or current fencing token. Nil for a
    /// condition on a value or lease, and for a lock without a holder.
    public internal(set) var found: UInt64?
    /// The revision of the key's last write, or 0 if the key does not exist. Nil if the condition is not on a
    /// key.
    public internal(set) var revision: UInt64?
    /// For a condition on a key's lease, the id of the lease that the key has. Otherwise nil.
    public internal(set) var lease: String?

    /// Creates a failed condition.
    public init(index: Int, found: UInt64?, revision: UInt64?, lease: String? = nil) {
        self.index = index
        self.found = found
        self.revision = revision
        self.lease = lease
    }
}

/// The reason that a transaction was rejected.
public enum TransactionRejection: Sendable, Equatable {
    /// A condition failed and there is no else branch.
    case conditionsFailed([FailedCondition])
    /// Two steps would write this key.
    case overlap(key: [UInt8])
    /// A step failed. `at` is the step's path: its index in the executed branch at each nesting depth,
    /// outermost first.
    case step(at: [Int], StepRejection)
    /// The steps read more than ``Transaction/maxReadBytes``.
    case readLimitExceeded
}

/// The reason that a step failed.
public enum StepRejection: Sendable, Equatable {
    /// The value to increment is not an `Int64` in decimal.
    case notAnInteger
    /// The sum does not fit an `Int64`.
    case overflow
    /// A queue operation was rejected.
    case queue(QueueRejection)
    /// An operation on a topic was rejected.
    case topic(TopicRejection)
    /// A participant's step was rejected.
    case inbox(InboxRejection)
    /// The store has no space for more messages or leases.
    case full
    /// There is no lease with this id.
    case leaseNotFound(String)
    /// A Consul session has locked the key, so it cannot have another lease.
    case lockedBySession
}
