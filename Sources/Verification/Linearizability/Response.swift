public import Primitives

extension HistoryOperation {
    /// The store's response. Nil fields were not reported and are not checked.
    public enum Response: Sendable, Equatable {
        /// Response to a get: the key does not exist.
        case absent
        /// Response to a get: the key's value and metadata.
        case found(ObservedValue)
        /// Response to a list: the matching keys.
        case items([Item])
        /// Response to a put: the value was written.
        case written(revision: Revision? = nil, createRevision: Revision? = nil, version: UInt64? = nil)
        /// Response to a delete or range delete: the number of deleted keys and the revision, if any.
        case deleted(Int, revision: Revision? = nil)
        /// Response to an increment: the new value.
        case incremented(Int64, revision: Revision? = nil, version: UInt64? = nil)
        /// Response to a batch: the result of each put, in request order.
        case batch([BatchResult])
        /// Response to a transaction: its results, and its revision if it changed anything. A dry run reports
        /// no new revisions.
        case transaction(TransactionResponse, revision: Revision? = nil)
        /// Response to any write: it was rejected and changed nothing.
        case rejected(Rejection)
    }

    /// The observed value and metadata of a key.
    public struct ObservedValue: Sendable, Equatable {
        package var value: [UInt8]?
        /// The revision of the last write.
        public var revision: Revision?
        /// The revision that created the key.
        public var createRevision: Revision?
        /// The number of writes since the key was created.
        public var version: UInt64?

        /// Creates an observed value.
        public init(
            value: [UInt8]? = nil, revision: Revision? = nil, createRevision: Revision? = nil,
            version: UInt64? = nil
        ) {
            self.value = value
            self.revision = revision
            self.createRevision = createRevision
            self.version = version
        }
    }

    /// One item of a list response.
    public struct Item: Sendable, Equatable {
        package var key: [UInt8]
        /// The key's reported value and metadata.
        public var observed: ObservedValue

        /// Creates an item.
        public init(key: [UInt8], _ observed: ObservedValue) {
            self.key = key
            self.observed = observed
        }
    }

    /// The result of one put in a batch.
    public enum BatchResult: Sendable, Equatable {
        /// The value was written.
        case written(Revision?)
        /// The key already existed and the batch was create-only.
        case exists
    }

    /// The reason that a write was rejected.
    public enum Rejection: Sendable, Equatable {
        /// The write's condition failed.
        case condition(CurrentState)
        /// The key to delete does not exist.
        case notFound
        /// The value to increment is not an integer.
        case notAnInteger
        /// The sum would overflow.
        case overflow
        /// A transaction's conditions failed. The list is empty if the response did not identify them.
        case conditions([FailedCondition])
        /// A step failed. `at` is its index path through the nested branches, outermost first.
        case step(at: [Int], StepRejection)
    }

    /// The key's current state, as reported in a rejection.
    public enum CurrentState: Sendable, Equatable {
        /// The state was not reported.
        case unreported
        /// The key does not exist.
        case absent
        /// The key was last written at this revision.
        case revision(Revision)
    }
}

extension HistoryOperation {
    /// The revision that this operation created, if it changed the store and reported one.
    var writtenRevision: Revision? {
        guard case .ok(let response, _) = outcome, !action.isDry else { return nil }
        return response.writtenRevision
    }

    /// Whether the response reports a change to the store.
    var hasChanged: Bool {
        guard case .ok(let response, _) = outcome, !action.isDry else { return false }
        return response.hasChanged
    }

    /// Whether this is a write with an unknown outcome.
    var isIndeterminateWrite: Bool {
        if case .unknown = outcome { return !action.isRead }
        return false
    }

    var hasResponse: Bool { if case .ok = outcome { true } else { false } }

    /// Whether this is a write reported as definitely not applied.
    var isFailedWrite: Bool {
        if case .failed = outcome { return !action.isRead }
        return false
    }

    /// The reason that the response is structurally invalid for the request, or nil if it is well-formed.
    var malformedReason: String? {
        guard case .ok(let response, let seen) = outcome else { return nil }
        if case .at(let revision) = action.consistency, let seen, seen != revision {
            return "the response reflects revision \(seen), but revision \(revision) was requested"
        }
        switch (action, response) {
        case (.get, .absent), (.get, .found), (.put, .written), (.increment, .incremented): return nil
        case (.put, .rejected(let rejection)), (.delete, .rejected(let rejection)),
            (.increment, .rejected(let rejection)):
            return rejection.isTransactionOnly ? "the response type does not match the request" : nil
        case (.delete, .deleted(let count, _)):
            return (0...1).contains(count)
                ? nil : "the response to a single-key delete reports \(count) deleted keys"
        case (.deleteRange, .deleted(let count, _)):
            return count >= 0 ? nil : "the response reports a negative number of deleted keys"
        case (.list(let selection, _), .items(let items)):
            return HistoryOperation.malformedReason(of: items, in: selection)
        case (.transaction(let transaction, _), .transaction(let response, let revision)):
            return malformedReason(of: response, revision, transaction)
        case (.transaction(let transaction, _), .rejected(.conditions(let failed))):
            if transaction.otherwise != nil {
                return "the transaction was rejected for a failed condition although it has an else branch"
            }
            let indices = transaction.conditions.indices
            return indices.isEmpty || failed.contains { !indices.contains($0.index) }
                ? "the response reports a failed condition that the transaction does not have" : nil
        case (.transaction, .rejected(.step)): return nil
        case (.batch(let puts, let createOnly), .batch(let results)):
            if puts.count != results.count {
                return "the batch response has \(results.count) results for \(puts.count) puts"
            }
            if !createOnly, results.contains(.exists) {
                return "the batch skipped an existing key although it is not create-only"
            }
            if createOnly, let key = keyCreatedTwice(puts, results) {
                return "the create-only batch created key \(readable(key)) twice"
            }
            var revisions: [Revision] = []
            for case .written(let revision?) in results { revisions.append(revision) }
            return revisions.allSatisfy { $0 == revisions[0] }
                ? nil : "the puts of one batch request report different revisions"
        default: return "the response type does not match the request"
        }
    }

    private func keyCreatedTwice(_ puts: [Put], _ results: [BatchResult]) -> [UInt8]? {
        var keys: Set<[UInt8]> = []
        for (put, result) in zip(puts, results) where !keys.insert(put.key).inserted && result != .exists {
            return put.key
        }
        return nil
    }

    private func malformedReason(
        of response: TransactionResponse, _ revision: Revision?, _ transaction: Transaction
    ) -> String? {
        if let reason = transaction.malformedReason(of: response) { return reason }
        let reported = response.writtenRevisions
        if revision != nil, !response.hasChanged {
            return "the transaction created a revision although it changed nothing"
        }
        if action.isDry { return reported.isEmpty ? nil : "a dry run reports a new revision" }
        if reported.contains(where: { $0 != revision ?? reported[0] }) {
            return "the writes of one transaction report different revisions"
        }
        return nil
    }

    /// Returns the reason that `items` is not a valid listing of `selection`, or nil if it is.
    static func malformedReason(of items: [Item], in selection: KeySelection) -> String? {
        if let unexpected = items.first(where: { !selection.contains($0.key) }) {
            return "the response lists key \(readable(unexpected.key)), which is outside the requested range"
        }
        for (item, next) in zip(items, items.dropFirst())
        where !item.key.lexicographicallyPrecedes(next.key) {
            return
                """
                the response lists keys out of order: \(readable(next.key)) comes after \(readable(item.key))
                """
        }
        return nil
    }
}

extension HistoryOperation.Response {
    /// The revision that the write created, if it changed the store and reported one.
    var writtenRevision: Revision? {
        switch self {
        case .written(let revision, _, _), .incremented(_, let revision, _): return revision
        case .deleted(let count, let revision): return count > 0 ? revision : nil
        case .batch(let results):
            for case .written(let revision?) in results { return revision }
            return nil
        case .transaction(let response, let revision):
            return response.hasChanged ? revision ?? response.writtenRevisions.first : nil
        case .absent, .found, .items, .rejected: return nil
        }
    }

    /// Whether the response reports a change to the store.
    var hasChanged: Bool {
        switch self {
        case .written, .incremented: true
        case .deleted(let count, _): count > 0
        case .batch(let results): results.contains { $0 != .exists }
        case .transaction(let response, _): response.hasChanged
        case .absent, .found, .items, .rejected: false
        }
    }
}

extension HistoryOperation.Rejection {
    /// Whether this rejection applies only to transactions.
    fileprivate var isTransactionOnly: Bool {
        switch self {
        case .condition, .notFound, .notAnInteger, .overflow: false
        case .conditions, .step: true
        }
    }
}

extension HistoryOperation.Action {
    /// Whether this is a dry run.
    var isDry: Bool { if case .transaction(_, let isDry) = self { isDry } else { false } }
}
