public import Primitives

extension HistoryOperation {
    /// A client's request: one of the store's operations, or a register-style compare-and-swap put.
    public enum Action: Sendable, Equatable {
        /// Reads a key.
        case get([UInt8], Consistency = .linearizable)
        /// Reads all keys in a prefix or range.
        case list(KeySelection, Consistency = .linearizable)
        /// Writes a value.
        case put([UInt8], value: [UInt8], if: Condition? = nil)
        /// Deletes a key. Deleting an absent key changes nothing, and is rejected only if `mustExist` is set.
        case delete([UInt8], if: Condition? = nil, mustExist: Bool = false)
        /// Deletes all keys in a prefix or range at one revision.
        case deleteRange(KeySelection)
        /// Adds to a value stored as decimal text. An absent key counts as 0.
        case increment([UInt8], by: Int64)
        /// Writes several values at one revision. With `createOnly`, existing keys are skipped. If a key
        /// appears twice, its last value is written (its first with `createOnly`).
        case batch([Put], createOnly: Bool = false)
        /// Conditional reads and writes. A dry run only reports what the transaction would do.
        case transaction(Transaction, dry: Bool = false)

        /// Whether the operation is read-only.
        public var isRead: Bool {
            switch self {
            case .get, .list: true
            case .put, .delete, .deleteRange, .increment, .batch: false
            case .transaction(let transaction, let isDry): isDry || transaction.isReadOnly
            }
        }

        /// The consistency level of a read. Writes always see the latest state.
        var consistency: Consistency {
            switch self {
            case .get(_, let consistency), .list(_, let consistency): consistency
            case .put, .delete, .deleteRange, .increment, .batch, .transaction: .linearizable
            }
        }
    }

    /// One write of a batch.
    public struct Put: Sendable, Equatable {
        package var key: [UInt8]
        package var value: [UInt8]

        /// Creates a put.
        public init(key: [UInt8], value: [UInt8]) {
            self.key = key
            self.value = value
        }
    }

    /// The consistency level of a read.
    public enum Consistency: Sendable, Equatable {
        /// The read sees every write that completed before it began.
        case linearizable
        /// The read may see an earlier state.
        case stale
        /// The read sees the state at this revision.
        case at(Revision)
    }

    /// A precondition of a write.
    public enum Condition: Sendable, Equatable {
        /// The key was last written at this revision.
        case revision(Revision)
        /// The key does not exist.
        case absent
        /// The key exists.
        case exists
        /// The key has this value.
        case value([UInt8])
    }
}

/// A set of keys, in byte order.
public enum KeySelection: Sendable, Equatable {
    /// The keys with this prefix.
    case prefix([UInt8])
    /// The keys from `start` up to but not including `end`. A nil `end` means no upper bound.
    case range(start: [UInt8], end: [UInt8]?)

    /// Returns whether the selection contains `key`.
    public func contains(_ key: [UInt8]) -> Bool {
        switch self {
        case .prefix(let prefix): return key.starts(with: prefix)
        case .range(let start, let end):
            if key.lexicographicallyPrecedes(start) { return false }
            guard let end else { return true }
            return key.lexicographicallyPrecedes(end)
        }
    }
}
