// Compiles each transaction in two forms: whole, for the final replay of all keys together, and split by key,
// for the faster searches that run first. The split form ignores conditions on other keys, so it may miss a
// violation but never reports a false one.

extension Compiler {
    /// Compiles a whole transaction with its reported results.
    mutating func exact(_ operation: HistoryOperation) -> ExactTransaction? {
        guard case .transaction(let transaction, let isDry) = operation.action else { return nil }
        guard case .ok(let response, _) = operation.outcome else {
            return ExactTransaction(root: branching(transaction, nil), expected: .unknown, isDry: isDry)
        }
        let expected: ExactTransaction.Expected
        switch response {
        case .transaction(let reported, _):
            return ExactTransaction(root: branching(transaction, reported), expected: .done, isDry: isDry)
        case .rejected(.conditions(let failed)): expected = .conditions(failed)
        case .rejected(.step(let keyIndex, let reason)): expected = .step(at: keyIndex, reason)
        default: expected = .conditions([])
        }
        return ExactTransaction(root: branching(transaction, nil), expected: expected, isDry: isDry)
    }

    private mutating func branching(
        _ transaction: HistoryOperation.Transaction, _ reported: HistoryOperation.TransactionResponse?
    ) -> ExactTransaction.Branching {
        let results = reported?.results
        let then = steps(transaction.then, reported?.succeeded == true ? results : nil)
        let otherwise = transaction.otherwise.map { steps($0, reported?.succeeded == false ? results : nil) }
        return ExactTransaction.Branching(
            conditions: transaction.conditions.map { condition($0) }, then: then, otherwise: otherwise,
            reported: reported.map { ($0.succeeded, $0.failed) })
    }

    private mutating func condition(
        _ condition: HistoryOperation.Transaction.Condition
    ) -> ExactTransaction.Condition {
        switch condition {
        case .value(let key, let relation, let value):
            .value(keyIndex(of: key), relation, values.value(value))
        case .number(let key, let property, let relation, let number):
            .number(keyIndex(of: key), property, relation, number)
        case .count(let selection, let relation, let number): .count(select(selection), relation, number)
        }
    }

    private mutating func steps(
        _ steps: [HistoryOperation.Transaction.Step], _ reported: [HistoryOperation.Response]?
    ) -> [ExactTransaction.Step] {
        steps.enumerated().map { index, step in
            self.step(step, reported.flatMap { $0.indices.contains(index) ? $0[index] : nil })
        }
    }

    private mutating func step(
        _ step: HistoryOperation.Transaction.Step, _ reported: HistoryOperation.Response?
    ) -> ExactTransaction.Step {
        switch step {
        case .deleteRange(let selection):
            if case .deleted(let count, _)? = reported { return .clear(select(selection), reported: count) }
            return .clear(select(selection), reported: nil)
        case .list(let selection, let limit):
            guard case .items(let items)? = reported else {
                return .list(select(selection), limit: limit, reported: nil)
            }
            let seen = items.map { (key: keyIndex(of: $0.key), seen: self.seen($0.observed)) }
            return .list(select(selection), limit: limit, reported: seen)
        case .transaction(let nested):
            if case .transaction(let response, _)? = reported {
                return .branching(branching(nested, response))
            }
            return .branching(branching(nested, nil))
        case .put(let key, let value):
            let keyIndex = keyIndex(of: key)
            let action = KeyPart.Action.put(written(value, at: keyIndex), nil)
            return .part(KeyPart(key: keyIndex, action: action, result: result(reported)))
        case .delete(let key):
            let action = KeyPart.Action.delete(nil, mustExist: false)
            return .part(KeyPart(key: keyIndex(of: key), action: action, result: result(reported)))
        case .increment(let key, let by):
            return .part(KeyPart(key: keyIndex(of: key), action: .increment(by), result: result(reported)))
        case .get(let key):
            return .part(KeyPart(key: keyIndex(of: key), action: .observe, result: result(reported)))
        }
    }

    private mutating func result(_ reported: HistoryOperation.Response?) -> KeyPart.Result {
        switch reported {
        case nil: .unknown
        case .found(let observed)?: .present(seen(observed))
        case .absent?: .absent
        case .some(let response): result(response)
        }
    }

    private func keyIndex(of key: [UInt8]) -> Int {
        guard let keyIndex = keyIndices[key] else {
            preconditionFailure("the key is not named by any operation")
        }
        return keyIndex
    }

    // MARK: Per key

    /// Returns each write that a transaction with an unknown outcome might perform.
    mutating func indeterminateParts(of transaction: HistoryOperation.Transaction) -> [KeyPart] {
        var parts: [KeyPart] = []
        for step in transaction.allSteps {
            switch step {
            case .put(let key, let value):
                parts += one(key) { .put($1.written(value, at: $0), nil) }
            case .delete(let key): parts += one(key) { _, _ in .delete(nil, mustExist: false) }
            case .increment(let key, let by): parts += one(key) { _, _ in .increment(by) }
            case .deleteRange(let selection):
                parts += select(selection).map {
                    KeyPart(key: $0, action: .delete(nil, mustExist: false), result: .unknown)
                }
            case .get, .list, .transaction: break
            }
        }
        return parts.sorted { $0.key < $1.key }
    }

    /// Returns what a completed transaction implies about each key.
    mutating func parts(
        of transaction: HistoryOperation.Transaction, isDry: Bool, _ response: HistoryOperation.Response
    ) -> [KeyPart] {
        var effects = KeyEffects()
        switch response {
        case .transaction(let response, _): collect(transaction, response, &effects)
        case .rejected(.conditions(let failed)): collect(transaction.conditions, failed, &effects)
        default: break
        }
        if isDry { effects.writes = [:] }
        var parts: [KeyPart] = []
        for key in Set(effects.priorStates.keys).union(effects.writes.keys).sorted() {
            let prior = effects.priorStates[key] ?? PriorState()
            if var write = effects.writes[key] {
                write.action = write.action.conditioned(prior)
                parts.append(write)
            } else if prior.isAbsent != prior.exists {
                let result: KeyPart.Result = prior.isAbsent ? .absent : .present(prior.seen)
                parts.append(KeyPart(key: key, action: .observe, result: result))
            }
        }
        return parts
    }

    private mutating func collect(
        _ transaction: HistoryOperation.Transaction, _ response: HistoryOperation.TransactionResponse,
        _ effects: inout KeyEffects
    ) {
        if response.succeeded {
            for condition in transaction.conditions { collect(condition, &effects) }
        } else {
            collect(transaction.conditions, response.failed, &effects)
        }
        for (step, result) in zip(transaction.branch(response.succeeded), response.results) {
            if case .transaction(let nested) = step, case .transaction(let response, _) = result {
                collect(nested, response, &effects)
            } else {
                collect(step, result, &effects)
            }
        }
    }

    /// Records what a satisfied condition implies about its key.
    private mutating func collect(
        _ condition: HistoryOperation.Transaction.Condition, _ effects: inout KeyEffects
    ) {
        switch condition {
        case .value(let key, let relation, let value):
            guard let keyIndex = keyIndices[key] else { return }
            effects.record(keyIndex, KeyObservation(value: relation == .equal ? values.value(value) : nil))
        case .number(let key, let property, let relation, let number):
            guard let keyIndex = keyIndices[key] else { return }
            if relation == .equal, number == 0 { return effects.recordAbsent(keyIndex) }
            if relation.holds(0, number) { return }
            effects.record(keyIndex, relation == .equal ? KeyObservation(property, number) : KeyObservation())
        case .count: break
        }
    }

    /// Records what failed conditions imply about their keys.
    private func collect(
        _ conditions: [HistoryOperation.Transaction.Condition],
        _ failed: [HistoryOperation.FailedCondition], _ effects: inout KeyEffects
    ) {
        for failure in failed where conditions.indices.contains(failure.index) {
            guard let revision = failure.revision else { continue }
            switch conditions[failure.index] {
            case .value(let key, _, _):
                if let keyIndex = keyIndices[key] { effects.record(keyIndex, revision: revision) }
            case .number(let key, let property, _, _):
                guard let keyIndex = keyIndices[key] else { continue }
                effects.record(keyIndex, revision: revision)
                if revision > 0, let found = failure.found {
                    effects.record(keyIndex, KeyObservation(property, found))
                }
            case .count: break
            }
        }
    }

    private mutating func collect(
        _ step: HistoryOperation.Transaction.Step, _ result: HistoryOperation.Response,
        _ effects: inout KeyEffects
    ) {
        switch (step, result) {
        case (.get(let key), .found(let observed)):
            if let keyIndex = keyIndices[key] { effects.record(keyIndex, seen(observed)) }
        case (.get(let key), .absent): if let keyIndex = keyIndices[key] { effects.recordAbsent(keyIndex) }
        case (.list(let selection, let limit), .items(let items)):
            let last = items.count < limit ? nil : items.last?.key
            for keyIndex in select(selection) {
                if let item = items.first(where: { $0.key == keys[keyIndex] }) {
                    effects.record(keyIndex, seen(item.observed))
                } else if last.map({ keys[keyIndex].lexicographicallyPrecedes($0) }) ?? true {
                    effects.recordAbsent(keyIndex)
                }
            }
        case (.deleteRange(let selection), .deleted(let count, _)):
            for part in deleteRange(selection, count) { effects.writes[part.key] = part }
        case (.put(let key, _), _), (.delete(let key), _), (.increment(let key, _), _):
            guard keyIndices[key] != nil, case .part(let part) = self.step(step, result) else { return }
            effects.writes[part.key] = part
        default: break
        }
    }
}

/// The known state of a key before a transaction.
private struct PriorState {
    var isAbsent = false
    var exists = false
    var seen = KeyObservation()
}

/// The prior states and writes that a transaction's response implies, by key.
private struct KeyEffects {
    var priorStates: [Int: PriorState] = [:]
    var writes: [Int: KeyPart] = [:]

    /// Records that `key` was absent before the transaction. Does nothing if an earlier step wrote the key,
    /// because the observation then says nothing about the prior state.
    mutating func recordAbsent(_ key: Int) {
        if writes[key] == nil { priorStates[key, default: PriorState()].isAbsent = true }
    }

    mutating func record(_ key: Int, revision: UInt64) {
        if revision == 0 { recordAbsent(key) } else { record(key, KeyObservation(revision: revision)) }
    }

    mutating func record(_ key: Int, _ seen: KeyObservation) {
        guard writes[key] == nil else { return }
        var prior = priorStates[key] ?? PriorState()
        prior.exists = true
        prior.seen.value = prior.seen.value ?? seen.value
        prior.seen.revision = prior.seen.revision ?? seen.revision
        prior.seen.created = prior.seen.created ?? seen.created
        prior.seen.version = prior.seen.version ?? seen.version
        priorStates[key] = prior
    }
}

extension KeyObservation {
    fileprivate init(_ property: HistoryOperation.Transaction.Property, _ number: UInt64) {
        switch property {
        case .revision: self.init(revision: number)
        case .createRevision: self.init(created: number)
        case .version: self.init(version: number)
        }
    }
}

extension KeyPart.Action {
    /// Returns this write with the key's known prior state as its condition.
    fileprivate func conditioned(_ prior: PriorState) -> KeyPart.Action {
        var condition: KeyCondition?
        if prior.isAbsent != prior.exists {
            if prior.isAbsent {
                condition = .absent
            } else if let revision = prior.seen.revision {
                condition = .revision(revision)
            } else {
                condition = prior.seen.value.map { .value($0) } ?? .exists
            }
        }
        return switch self {
        case .put(let value, _): .put(value, condition)
        case .delete(_, let mustExist): .delete(condition, mustExist: mustExist)
        case .increment, .observe: self
        }
    }
}
