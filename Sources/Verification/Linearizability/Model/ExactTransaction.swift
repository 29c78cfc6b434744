// Transactions in the form used by the search over all keys together (`JointReplay`).

/// A transaction over key indices, with its reported results.
struct ExactTransaction {
    /// The reported outcome.
    enum Expected {
        /// The outcome is unknown.
        case unknown
        /// The transaction was applied, with the results in ``Branching``.
        case done
        /// The conditions failed.
        case conditions([HistoryOperation.FailedCondition])
        /// A step failed.
        case step(at: [Int], HistoryOperation.StepRejection)
    }

    enum Condition: Equatable {
        case value(Int, HistoryOperation.Transaction.Relation, Value)
        case number(
            Int, HistoryOperation.Transaction.Property, HistoryOperation.Transaction.Relation, UInt64)
        case count([Int], HistoryOperation.Transaction.Relation, UInt64)
    }

    indirect enum Step {
        /// An operation on one key.
        case part(KeyPart)
        /// Deletes keys. Includes the number deleted, if reported.
        case clear([Int], reported: Int?)
        /// Reads up to `limit` keys. Includes the items, if reported.
        case list([Int], limit: Int, reported: [(key: Int, seen: KeyObservation)]?)
        case branching(Branching)
    }

    /// Conditions and the branches that they select between.
    struct Branching {
        var conditions: [Condition]
        var then: [Step]
        var otherwise: [Step]?
        /// Whether the conditions held and which ones failed, if reported.
        var reported: (succeeded: Bool, failed: [HistoryOperation.FailedCondition])?
    }

    var root: Branching
    var expected: Expected
    /// Whether this is a dry run.
    var isDry: Bool
}

/// Executes transactions.
struct TransactionRun {
    let values: ValueTable
    let traits: [KeyTraits]
    /// The revision of the transaction's writes.
    let revision: UInt64
    /// The keys written, with their new states.
    private(set) var changes: [(key: Int, state: ExactKey?)] = []
    private var hasWritten = false

    init(values: ValueTable, traits: [KeyTraits], revision: UInt64) {
        self.values = values
        self.traits = traits
        self.revision = revision
    }

    /// The steps of the branches that the conditions selected, each with its index path in the transaction.
    private struct SelectedSteps {
        var steps: [(place: [Int], step: ExactTransaction.Step)] = []
    }

    /// Applies a transaction and returns whether it wrote anything, or nil if the reported result is
    /// impossible.
    mutating func apply(_ transaction: ExactTransaction, on keys: [ExactKey?]) -> Bool? {
        let failed = failures(transaction.root.conditions, keys)
        if !failed.isEmpty, transaction.root.otherwise == nil {
            switch transaction.expected {
            case .unknown: return false
            case .conditions(let reported): return agree(reported, failed) ? false : nil
            case .done, .step: return nil
            }
        }
        if case .conditions = transaction.expected { return nil }
        var choice = SelectedSteps()
        guard choose(transaction.root, failed, at: [], keys, &choice) else { return nil }
        for (path, step) in choice.steps {
            guard let rejection = rejection(of: step, keys) else { continue }
            switch transaction.expected {
            case .unknown: return false
            case .step(let reported, let reason): return reported == path && reason == rejection ? false : nil
            case .done, .conditions: return nil
            }
        }
        if case .step = transaction.expected { return nil }
        for (_, step) in choice.steps where !applyStep(step, keys) { return nil }
        if transaction.isDry {
            changes = []
            return false
        }
        return hasWritten
    }

    // MARK: Conditions

    /// Collects the selected steps. Returns false if the response reports different branches.
    private func choose(
        _ branching: ExactTransaction.Branching, _ failed: [HistoryOperation.FailedCondition],
        at path: [Int], _ keys: [ExactKey?], _ choice: inout SelectedSteps
    ) -> Bool {
        if let reported = branching.reported {
            guard reported.succeeded == failed.isEmpty, agree(reported.failed, failed) else { return false }
        }
        let branch = failed.isEmpty ? branching.then : branching.otherwise ?? []
        for (index, step) in branch.enumerated() {
            guard case .branching(let nested) = step else {
                choice.steps.append((path + [index], step))
                continue
            }
            // All conditions are evaluated against the state before the transaction.
            let failures = failures(nested.conditions, keys)
            guard choose(nested, failures, at: path + [index], keys, &choice) else { return false }
        }
        return true
    }

    private func agree(
        _ reported: [HistoryOperation.FailedCondition], _ actual: [HistoryOperation.FailedCondition]
    ) -> Bool {
        if reported.isEmpty { return true }
        return reported.count == actual.count
            && zip(reported, actual).allSatisfy { reported, actual in
                reported.index == actual.index && (reported.found == nil || reported.found == actual.found)
                    && (reported.revision == nil || reported.revision == actual.revision)
            }
    }

    private func failures(
        _ conditions: [ExactTransaction.Condition], _ keys: [ExactKey?]
    ) -> [HistoryOperation.FailedCondition] {
        conditions.indices.compactMap { failure(of: conditions[$0], at: $0, keys) }
    }

    private func failure(
        of condition: ExactTransaction.Condition, at index: Int, _ keys: [ExactKey?]
    ) -> HistoryOperation.FailedCondition? {
        switch condition {
        case .value(let key, let relation, let value):
            if let state = keys[key], holds(state.value, relation, value) { return nil }
            return HistoryOperation.FailedCondition(index: index, revision: keys[key]?.revision ?? 0)
        case .number(let key, let property, let relation, let number):
            let state = keys[key]
            let found =
                switch property {
                case .revision: state?.revision ?? 0
                case .createRevision: state?.created ?? 0
                case .version: state?.version ?? 0
                }
            if relation.holds(found, number) { return nil }
            return HistoryOperation.FailedCondition(
                index: index, found: found, revision: state?.revision ?? 0)
        case .count(let selected, let relation, let number):
            let found = UInt64(selected.count { keys[$0] != nil })
            if relation.holds(found, number) { return nil }
            return HistoryOperation.FailedCondition(index: index, found: found)
        }
    }

    private func holds(
        _ found: Value, _ relation: HistoryOperation.Transaction.Relation, _ given: Value
    ) -> Bool {
        if relation.isEquality { return relation.holds(found == given ? 0 : 1, 0) }
        return relation.holds(values.bytes(of: found), values.bytes(of: given))
    }

    // MARK: Steps

    private func rejection(
        of step: ExactTransaction.Step, _ keys: [ExactKey?]
    ) -> HistoryOperation.StepRejection? {
        guard case .part(let part) = step, case .increment(let by) = part.action else { return nil }
        guard let number = values.number(keys[part.key]?.value) else { return .notAnInteger }
        return number.addingReportingOverflow(by).overflow ? .overflow : nil
    }

    /// Returns the key's state after the steps so far.
    private func state(of key: Int, _ keys: [ExactKey?]) -> ExactKey? {
        if let change = changes.last(where: { $0.key == key }) { return change.state }
        return keys[key]
    }

    /// Applies a step. Returns false if the reported result is impossible.
    private mutating func applyStep(_ step: ExactTransaction.Step, _ keys: [ExactKey?]) -> Bool {
        switch step {
        case .part(let part): return applyStep(part, keys)
        case .clear(let cleared, let reported):
            let present = cleared.filter { state(of: $0, keys) != nil }
            if let reported, reported != present.count { return false }
            for key in present { changes.append((key, nil)) }
            hasWritten = hasWritten || !present.isEmpty
            return true
        case .list(let selected, let limit, let reported):
            guard let reported else { return true }
            let present = selected.filter { state(of: $0, keys) != nil }.prefix(limit)
            return reported.map(\.key) == Array(present)
                && reported.allSatisfy { state(of: $0.key, keys)?.matches($0.seen) == true }
        case .branching: return true
        }
    }

    private mutating func applyStep(_ part: KeyPart, _ keys: [ExactKey?]) -> Bool {
        if case .observe = part.action, case .unknown = part.result { return true }
        let old = state(of: part.key, keys)
        var next = old
        let step = ExactStep(values: values, traits: traits[part.key], revision: revision)
        guard let isWrite = step.apply(part, &next) else { return false }
        hasWritten = hasWritten || isWrite
        if next != old { changes.append((part.key, next)) }
        return true
    }
}
