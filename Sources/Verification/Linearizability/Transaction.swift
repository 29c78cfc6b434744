import Primitives

extension HistoryOperation {
    /// An atomic group of reads and writes. Conditions on the prior state select the branch. All writes share
    /// one revision, and a read sees the writes of earlier steps.
    ///
    /// No two steps that could both run may write the same key; a store rejects such a transaction up front.
    public struct Transaction: Sendable, Equatable {
        /// The conditions that must all hold for `then` to run.
        public var conditions: [Condition]
        /// The steps to run if the conditions hold.
        public var then: [Step]
        /// The steps to run if a condition fails. If nil, the transaction is rejected, or does nothing if it
        /// is nested.
        public var otherwise: [Step]?

        /// Creates a transaction.
        public init(conditions: [Condition] = [], then: [Step], otherwise: [Step]? = nil) {
            self.conditions = conditions
            self.then = then
            self.otherwise = otherwise
        }

        /// A comparison between an actual and an expected value. The raw values appear in history files.
        public enum Relation: String, Sendable, CaseIterable {
            case equal = "="
            case notEqual = "!="
            case less = "<"
            case atMost = "<="
            case greater = ">"
            case atLeast = ">="

            /// Whether the relation is `=` or `!=`.
            var isEquality: Bool { self == .equal || self == .notEqual }

            /// Returns whether the relation holds between two numbers.
            public func holds(_ found: UInt64, _ expected: UInt64) -> Bool {
                switch self {
                case .equal: found == expected
                case .notEqual: found != expected
                case .less: found < expected
                case .atMost: found <= expected
                case .greater: found > expected
                case .atLeast: found >= expected
                }
            }

            /// Returns whether the relation holds in lexicographic byte order.
            public func holds(_ found: [UInt8], _ expected: [UInt8]) -> Bool {
                if found == expected { return holds(0, 0) }
                return found.lexicographicallyPrecedes(expected) ? holds(0, 1) : holds(1, 0)
            }
        }

        /// A numeric property of a key. It is 0 if the key does not exist.
        public enum Property: String, Sendable, CaseIterable {
            /// The revision of the key's last write.
            case revision
            /// The revision that created the key.
            case createRevision = "create_revision"
            /// The number of writes since the key was created.
            case version
        }

        /// A condition. Every value comparison on an absent key fails.
        public enum Condition: Sendable, Equatable {
            /// Compares a key's value.
            case value([UInt8], Relation, [UInt8])
            /// Compares a numeric property of a key.
            case number([UInt8], Property, Relation, UInt64)
            /// Compares the number of keys in a selection.
            case count(KeySelection, Relation, UInt64)
        }

        /// One operation in a transaction.
        public indirect enum Step: Sendable, Equatable {
            /// Writes a value.
            case put([UInt8], value: [UInt8])
            /// Deletes a key if it exists.
            case delete([UInt8])
            /// Deletes all keys of a selection.
            case deleteRange(KeySelection)
            /// Adds to a value stored as decimal text. An absent key counts as 0.
            case increment([UInt8], by: Int64)
            /// Reads a key.
            case get([UInt8])
            /// Reads the first keys of a selection.
            case list(KeySelection, limit: Int)
            /// Runs a nested transaction.
            case transaction(Transaction)
        }

        /// Returns the steps of the selected branch, or none if the branch is missing.
        func branch(_ succeeded: Bool) -> [Step] { succeeded ? then : otherwise ?? [] }

        /// The steps of all branches, with nested transactions flattened.
        var allSteps: [Step] {
            (then + (otherwise ?? [])).flatMap { step -> [Step] in
                if case .transaction(let nested) = step { nested.allSteps } else { [step] }
            }
        }

        /// All conditions, including nested ones.
        var allConditions: [Condition] {
            conditions
                + (then + (otherwise ?? [])).flatMap { step -> [Condition] in
                    if case .transaction(let nested) = step { nested.allConditions } else { [] }
                }
        }

        var isReadOnly: Bool {
            allSteps.allSatisfy { step in
                switch step {
                case .get, .list: true
                case .put, .delete, .deleteRange, .increment, .transaction: false
                }
            }
        }

        /// The keys named in conditions and steps.
        var namedKeys: [[UInt8]] {
            let conditions = allConditions.compactMap { condition -> [UInt8]? in
                switch condition {
                case .value(let key, _, _), .number(let key, _, _, _): key
                case .count: nil
                }
            }
            return conditions
                + allSteps.compactMap { step in
                    switch step {
                    case .put(let key, _), .delete(let key), .increment(let key, _), .get(let key): key
                    case .deleteRange, .list, .transaction: nil
                    }
                }
        }

        /// The key selections in conditions and steps.
        var selections: [KeySelection] {
            let counted = allConditions.compactMap { condition -> KeySelection? in
                if case .count(let selection, _, _) = condition { selection } else { nil }
            }
            return counted
                + allSteps.compactMap { step in
                    switch step {
                    case .deleteRange(let selection), .list(let selection, _): selection
                    case .put, .delete, .increment, .get, .transaction: nil
                    }
                }
        }
    }

    /// The result of a transaction.
    public struct TransactionResponse: Sendable, Equatable {
        /// Whether all conditions held.
        public var succeeded: Bool
        /// The results of the selected steps, in order.
        public var results: [Response]
        /// The failed conditions. Empty if they were not reported.
        public var failed: [FailedCondition]

        /// Creates a response.
        public init(succeeded: Bool, results: [Response], failed: [FailedCondition] = []) {
            self.succeeded = succeeded
            self.results = results
            self.failed = failed
        }

        /// The results of all steps, with nested transactions flattened.
        var allResults: [Response] {
            results.flatMap { result -> [Response] in
                if case .transaction(let nested, _) = result { nested.allResults } else { [result] }
            }
        }

        /// All failed conditions, including nested ones.
        var allFailed: [FailedCondition] {
            failed
                + results.flatMap { result -> [FailedCondition] in
                    if case .transaction(let nested, _) = result { nested.allFailed } else { [] }
                }
        }
    }

    /// A failed condition. Nil fields were not reported.
    public struct FailedCondition: Sendable, Equatable {
        /// The condition's index in its transaction.
        public var index: Int
        /// The actual value that the condition compared: a revision, a version or a key count.
        public var found: UInt64?
        /// The revision of the key's last write, 0 if it was absent.
        public var revision: UInt64?

        /// Creates a failed condition.
        public init(index: Int, found: UInt64? = nil, revision: UInt64? = nil) {
            self.index = index
            self.found = found
            self.revision = revision
        }
    }

    /// The reason that a transaction step failed. The raw values appear in history files.
    public enum StepRejection: String, Sendable {
        /// The value to increment is not an integer.
        case notAnInteger = "not_an_integer"
        /// The sum would overflow.
        case overflow
    }
}

extension HistoryOperation.Transaction {
    /// Returns the reason that a response is structurally invalid for this transaction, or nil if it is
    /// well-formed.
    func malformedReason(of response: HistoryOperation.TransactionResponse, isOutermost: Bool = true)
        -> String?
    {
        if let failed = response.failed.first(where: { !conditions.indices.contains($0.index) }) {
            return
                """
                the response reports that condition \(failed.index) failed, but the transaction has no such \
                condition
                """
        }
        if response.succeeded, !response.failed.isEmpty {
            return "the transaction reports both success and a failed condition"
        }
        if !response.succeeded, conditions.isEmpty {
            return "the transaction reports that a condition failed, but it has no conditions"
        }
        if isOutermost, !response.succeeded, otherwise == nil {
            return "the transaction was applied although a condition failed and it has no else branch"
        }
        let steps = branch(response.succeeded)
        if steps.count != response.results.count {
            return "the transaction's response has \(response.results.count) results for \(steps.count) steps"
        }
        for (step, result) in zip(steps, response.results) {
            switch (step, result) {
            case (.put, .written), (.increment, .incremented), (.get, .absent), (.get, .found): continue
            case (.delete, .deleted(let count, _)):
                if !(0...1).contains(count) {
                    return "a single-key delete step reports \(count) deleted keys"
                }
            case (.deleteRange, .deleted(let count, _)):
                if count < 0 { return "a range delete step reports a negative number of deleted keys" }
            case (.list(let selection, let limit), .items(let items)):
                if items.count > limit { return "a list step returned more than its limit of \(limit) keys" }
                if let reason = HistoryOperation.malformedReason(of: items, in: selection) { return reason }
            case (.transaction(let nested), .transaction(let response, _)):
                if let reason = nested.malformedReason(of: response, isOutermost: false) { return reason }
            default: return "a result's type does not match its step"
            }
        }
        return nil
    }
}

extension HistoryOperation.TransactionResponse {
    /// Whether a step changed anything.
    var hasChanged: Bool { allResults.contains { $0.hasChanged } }

    /// The revisions that the transaction's writes report.
    var writtenRevisions: [Revision] { allResults.compactMap(\.writtenRevision) }
}
