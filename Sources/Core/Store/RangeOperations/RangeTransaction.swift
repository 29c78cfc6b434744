package import Primitives

/// A transaction with the semantics of etcd's `Txn`.
///
/// Unlike in a ``Transaction``, comparisons and reads cover ranges, deletions may overlap and return the old
/// values, and the order of the writes is recorded for watches.
package struct RangeTransaction: Sendable, Equatable {
    /// Holds if it holds for every key of the range. An empty range counts as one missing key.
    package struct Comparison: Sendable, Equatable {
        package enum Operand: Sendable, Equatable {
            case version(Int64), createRevision(Int64), modRevision(Int64)
            /// See ``LeaseNumber``.
            case lease(Int64)
            case value([UInt8])
        }

        package var range: KeyRange
        package var relation: Transaction.Comparison
        package var operand: Operand

        package init(_ range: KeyRange, _ relation: Transaction.Comparison, _ operand: Operand) {
            (self.range, self.relation, self.operand) = (range, relation, operand)
        }
    }

    package struct Put: Sendable, Equatable {
        package var key: [UInt8]
        /// Nil keeps the value of the key, which must exist.
        package var value: [UInt8]?
        /// With `.current`, the key must exist.
        package var lease: LeaseChoice?
        package var returnsPrevious = false

        package init(key: [UInt8], value: [UInt8]?, lease: LeaseChoice? = nil) {
            (self.key, self.value, self.lease) = (key, value, lease)
        }
    }

    package enum Step: Sendable, Equatable {
        case read(RangeRead)
        case put(Put)
        case delete(KeyRange, returnsPrevious: Bool)
        case transaction(RangeTransaction)
    }

    /// Totals over all branches, including nested ones. Each layer that a write passes asks for some.
    package struct Summary: Sendable, Equatable {
        private(set) var steps: Int = 0
        private(set) var comparisons: Int = 0
        fileprivate private(set) var putBytes: Int = 0
        /// The size of the ranges that ``RangeTransaction/forEachRange(_:)`` visits.
        package private(set) var rangeBytes: Int = 0
        /// Whether each of those ranges is a single key.
        package private(set) var hasOnlySingleKeys: Bool = true
        fileprivate private(set) var isReadOnly: Bool = true

        fileprivate mutating func add(_ tests: [Comparison], _ success: [Step], _ failure: [Step]) {
            comparisons += tests.count
            for index in tests.indices { add(range: tests[index].range) }
            for step in success { add(step: step) }
            for step in failure { add(step: step) }
        }

        private mutating func add(step: Step) {
            steps += 1
            switch step {
            case .read(let read): add(range: read.range)
            case .put(let put):
                isReadOnly = false
                putBytes += put.key.count + (put.value?.count ?? 0)
                add(range: .only(put.key), times: put.returnsPrevious ? 2 : 1)
            case .delete(let range, let returnsPrevious):
                isReadOnly = false
                add(range: range, times: returnsPrevious ? 2 : 1)
            case .transaction(let nested): add(nested.comparisons, nested.success, nested.failure)
            }
        }

        private mutating func add(range: KeyRange, times: Int = 1) {
            rangeBytes += range.byteCount * times
            if !range.isSingleKey { hasOnlySingleKeys = false }
        }
    }

    package let comparisons: [Comparison]
    package let success: [Step]
    package let failure: [Step]
    package private(set) var summary: Summary = Summary()

    package init(if comparisons: [Comparison] = [], then success: [Step], else failure: [Step] = []) {
        self.comparisons = comparisons
        self.success = success
        self.failure = failure
        summary.add(comparisons, success, failure)
    }

    /// The maximum number of steps, and of comparisons, over all branches. Fixed by the binary format.
    package static let maxSteps: Int = 20_000
    /// The maximum nesting depth, including the outermost transaction. Fixed by the binary format.
    package static let maxDepth = 16
    /// A transaction that writes runs on every replica's event loop, so it is rejected if it visits more
    /// keys or returns more bytes. Changing these values would make replicas diverge.
    package static let maxVisitedKeys = 200_000, maxReturnedBytes = 64 << 20

    /// Calls `body` for the steps of all branches, including nested ones.
    package func forEachStep(_ body: (Step) -> Void) {
        func visit(_ step: Step) {
            body(step)
            if case .transaction(let nested) = step { nested.forEachStep(body) }
        }
        success.forEach(visit)
        failure.forEach(visit)
    }

    /// The ranges that any comparison or step reads, or may write.
    package func forEachRange(_ body: (KeyRange, Permission) -> Void) {
        for comparison in comparisons { body(comparison.range, .read) }
        forEachStep { step in
            switch step {
            case .read(let read): body(read.range, .read)
            case .put(let put):
                body(.only(put.key), .write)
                if put.returnsPrevious { body(.only(put.key), .read) }
            case .delete(let range, let returnsPrevious):
                body(range, .write)
                if returnsPrevious { body(range, .read) }
            case .transaction(let nested):
                for comparison in nested.comparisons { body(comparison.range, .read) }
            }
        }
    }

    /// The permissions on keys that all branches together need.
    package var keyPermissions: [RequiredPermission] {
        var required: [RequiredPermission] = []
        required.reserveCapacity(summary.comparisons + summary.steps)
        forEachRange { required.append(RequiredPermission($1, .kv, .all($0))) }
        return required
    }

    package var isReadOnly: Bool { summary.isReadOnly }

    /// The size of the keys and values of all puts.
    package var putBytes: Int { summary.putBytes }
}

/// The result of a ``RangeTransaction``.
package struct RangeTransactionResult: Sendable, Equatable {
    /// The result of a step. Each revision is the store's after that step.
    package enum Step: Sendable, Equatable {
        case read(RangeResult, Revision)
        case put(previous: Row?, Revision)
        case deleted(count: Int, previous: [Row], Revision)
        case transaction(RangeTransactionResult)
    }

    package var succeeded = true
    package var steps: [Step] = []
    /// The store's revision afterwards; zero in a nested result.
    package var revision = Revision.zero
    /// The approximate size of all returned rows; zero in a nested result.
    package var responseBytes = 0
}

/// Applies a ``RangeTransaction``.
package struct ApplyRangeTransaction: Action {
    package static let code = ActionCode(140, 1)
    package var transaction = RangeTransaction(then: [])
    package init() {}
    package init(_ transaction: RangeTransaction) { self.transaction = transaction }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&transaction)
    }

    package var consumesSpace: Bool { transaction.putBytes > 0 }
    package var storedBytes: Int { transaction.putBytes }
    package var payloadSize: Int { transaction.putBytes + transaction.summary.rangeBytes }

    package func scannedKeys(in state: Keyspace, upTo limit: Int) -> Int {
        transaction.summary.hasOnlySingleKeys ? 0 : state.countKeys(transaction, upTo: limit)
    }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        var required = transaction.keyPermissions
        transaction.forEachStep { step in
            guard case .put(let put) = step, case .existing(let id)? = put.lease else { return }
            required += state.requiredPermissions(toAttachTo: id, by: authorizer)
        }
        return required
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> RangeTransactionResult
    {
        try state.checkLockDelay(of: transaction)
        var (result, writes) = try RangeTransactionPlanner.plan(
            transaction, in: state, isLimited: true, maxBytes: RangeTransaction.maxReturnedBytes)
        if state.hasStorageLimits, let rejection = state.quotaRejection(of: writes) { throw rejection }
        let before = state.revision
        if !writes.isEmpty { state.recordLockKeys(of: transaction) }
        state.writeKeys(state.resolveLeases(of: writes)) { _, _ in }
        if writes.count > 1, state.revision > before { state.recordWriteOrder(writes.compactMap(\.written)) }
        state.endDelays(after: transaction)
        result.revision = state.revision
        return result
    }
}

extension Keyspace {
    /// Returns the result of a transaction that has no writes, unless its rows exceed `maxBytes`.
    package func read(_ transaction: RangeTransaction, maxBytes: Int) throws(Rejection)
        -> RangeTransactionResult
    {
        var result = try RangeTransactionPlanner.plan(
            transaction, in: self, isLimited: false, maxBytes: maxBytes
        ).result
        result.revision = revision
        return result
    }
}
