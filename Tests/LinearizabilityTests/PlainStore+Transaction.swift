import Linearizability
import Primitives

// A minimal, independent implementation of transactions.

extension PlainStore {
    /// Applies a transaction and returns its response. The store is modified even if the transaction is then
    /// rejected.
    mutating func perform(
        _ transaction: HistoryOperation.Transaction, at next: UInt64
    ) -> HistoryOperation.Response {
        let before = self
        let failed = before.failures(transaction.conditions)
        if !failed.isEmpty, transaction.otherwise == nil { return .rejected(.conditions(failed)) }
        for (index, step) in before.chosen(transaction, at: []) {
            guard case .increment(let key, let by) = step else { continue }
            var trial = before
            switch trial.apply(.increment(key, by: by)) {
            case .rejected(.notAnInteger): return .rejected(.step(at: index, .notAnInteger))
            case .rejected(.overflow): return .rejected(.step(at: index, .overflow))
            default: break
            }
        }
        let response = response(to: transaction, before, at: next)
        return .transaction(response, revision: revision == next ? Revision(next) : nil)
    }

    private func chosen(
        _ transaction: HistoryOperation.Transaction, at position: [Int]
    ) -> [([Int], HistoryOperation.Transaction.Step)] {
        let holds = failures(transaction.conditions).isEmpty
        return (holds ? transaction.then : transaction.otherwise ?? []).enumerated().flatMap { index, step in
            guard case .transaction(let nested) = step else { return [(position + [index], step)] }
            return chosen(nested, at: position + [index])
        }
    }

    private mutating func response(
        to transaction: HistoryOperation.Transaction, _ before: PlainStore, at next: UInt64
    ) -> HistoryOperation.TransactionResponse {
        let failed = before.failures(transaction.conditions)
        var response = HistoryOperation.TransactionResponse(
            succeeded: failed.isEmpty, results: [], failed: failed)
        for step in failed.isEmpty ? transaction.then : transaction.otherwise ?? [] {
            let result: HistoryOperation.Response
            switch step {
            case .put(let key, let value): result = apply(.put(key, value: value), at: next)
            case .delete(let key): result = apply(.delete(key), at: next)
            case .deleteRange(let selection): result = apply(.deleteRange(selection), at: next)
            case .increment(let key, let by): result = apply(.increment(key, by: by), at: next)
            case .get(let key): result = apply(.get(key))
            case .list(let selection, let limit):
                guard case .items(let items) = apply(.list(selection)) else { preconditionFailure() }
                result = .items(Array(items.prefix(limit)))
            case .transaction(let nested):
                result = .transaction(self.response(to: nested, before, at: next))
            }
            response.results.append(result)
        }
        return response
    }

    private func failures(
        _ conditions: [HistoryOperation.Transaction.Condition]
    ) -> [HistoryOperation.FailedCondition] {
        conditions.enumerated().compactMap { index, condition in
            switch condition {
            case .value(let key, let relation, let value):
                if let entry = entries[key], relation.holds(entry.value, value) { return nil }
                return HistoryOperation.FailedCondition(index: index, revision: entries[key]?.changed ?? 0)
            case .number(let key, let property, let relation, let number):
                let entry = entries[key]
                let found =
                    switch property {
                    case .revision: entry?.changed ?? 0
                    case .createRevision: entry?.created ?? 0
                    case .version: entry?.version ?? 0
                    }
                if relation.holds(found, number) { return nil }
                return HistoryOperation.FailedCondition(
                    index: index, found: found, revision: entry?.changed ?? 0)
            case .count(let selection, let relation, let number):
                let count = UInt64(entries.keys.count(where: selection.contains))
                return relation.holds(count, number)
                    ? nil : HistoryOperation.FailedCondition(index: index, found: count)
            }
        }
    }
}

extension HistoryOperation.Response {
    /// Returns the response of a dry run, which omits revisions above `last`.
    func known(through last: UInt64) -> HistoryOperation.Response {
        func known(_ revision: Revision?) -> Revision? {
            revision.flatMap { $0.rawValue <= last ? $0 : nil }
        }
        func known(_ observed: HistoryOperation.ObservedValue) -> HistoryOperation.ObservedValue {
            var observed = observed
            observed.revision = known(observed.revision)
            observed.createRevision = known(observed.createRevision)
            return observed
        }
        switch self {
        case .found(let observed): return .found(known(observed))
        case .items(let items):
            return .items(items.map { HistoryOperation.Item(key: $0.key, known($0.observed)) })
        case .written(_, let created, let version):
            return .written(createRevision: known(created), version: version)
        case .deleted(let count, _): return .deleted(count)
        case .incremented(let sum, _, let version): return .incremented(sum, version: version)
        case .transaction(let response, _):
            return .transaction(
                HistoryOperation.TransactionResponse(
                    succeeded: response.succeeded, results: response.results.map { $0.known(through: last) },
                    failed: response.failed))
        default: return self
        }
    }

    /// Whether the response reports a change.
    var hasMade: Bool {
        switch self {
        case .written, .incremented: true
        case .deleted(let count, _): count > 0
        case .batch(let results): results.contains { $0 != .exists }
        case .transaction(let response, _): response.changes
        default: false
        }
    }
}

extension HistoryOperation.TransactionResponse {
    /// Whether the transaction changed anything.
    var changes: Bool { results.contains(where: \.hasMade) }

    /// Returns whether this possibly partial response is consistent with `full`.
    func fits(_ full: HistoryOperation.TransactionResponse) -> Bool {
        succeeded == full.succeeded && failed.fit(full.failed) && results.count == full.results.count
            && zip(results, full.results).allSatisfy { $0.fits($1) }
    }
}

extension [HistoryOperation.FailedCondition] {
    /// Returns whether these possibly partial failures are consistent with `full`.
    func fit(_ full: [HistoryOperation.FailedCondition]) -> Bool {
        if isEmpty { return true }
        return count == full.count
            && zip(self, full).allSatisfy { reported, actual in
                reported.index == actual.index && (reported.found == nil || reported.found == actual.found)
                    && (reported.revision == nil || reported.revision == actual.revision)
            }
    }
}

extension HistoryOperation.Transaction {
    /// The revisions in the conditions, and their neighbors.
    var namedRevisions: [UInt64] {
        let own = conditions.flatMap { condition -> [UInt64] in
            guard case .number(_, let property, _, let number) = condition, property != .version else {
                return []
            }
            return [number + 1]
        }
        return own
            + (then + (otherwise ?? [])).flatMap { step -> [UInt64] in
                if case .transaction(let nested) = step { nested.namedRevisions } else { [] }
            }
    }
}
