// Converts transactions into the format of the linearizability checker.

import Linearizability
import Primitives
import Store

extension Transaction {
    /// The transaction in the checkers' format.
    var recorded: HistoryOperation.Transaction {
        HistoryOperation.Transaction(
            conditions: conditions.map(\.recorded), then: then.map(\.recorded),
            otherwise: otherwise.map { $0.map(\.recorded) })
    }
}

extension KeyRange {
    fileprivate var recorded: KeySelection {
        .range(start: start, end: end ?? [CoordinationClient.keyPrefix])
    }
}

extension Transaction.Comparison {
    fileprivate var recorded: HistoryOperation.Transaction.Relation {
        switch self {
        case .equal: .equal
        case .notEqual: .notEqual
        case .less: .less
        case .atMost: .atMost
        case .greater: .greater
        case .atLeast: .atLeast
        }
    }
}

extension Transaction.Condition {
    fileprivate var recorded: HistoryOperation.Transaction.Condition {
        switch self {
        case .value(let key, let comparison, let value): .value(key, comparison.recorded, value)
        case .revision(let key, let comparison, let number):
            .number(key, .revision, comparison.recorded, number)
        case .createRevision(let key, let comparison, let number):
            .number(key, .createRevision, comparison.recorded, number)
        case .version(let key, let comparison, let number):
            .number(key, .version, comparison.recorded, number)
        case .count(let range, let comparison, let number):
            .count(range.recorded, comparison.recorded, number)
        case .lease, .leaseExists, .held:
            preconditionFailure(
                "this transaction condition cannot be recorded for the linearizability check: \(self)")
        }
    }
}

extension Transaction.Step {
    fileprivate var recorded: HistoryOperation.Transaction.Step {
        switch self {
        case .put(let key, let value, _): .put(key, value: value)
        case .delete(let key, _): .delete(key)
        case .deleteRange(let range): .deleteRange(range.recorded)
        case .increment(let key, let by): .increment(key, by: by)
        case .get(let key): .get(key)
        case .list(let range, let limit): .list(range.recorded, limit: limit)
        case .transaction(let nested): .transaction(nested.recorded)
        case .enqueue, .acknowledge, .topic, .participant, .leasedPut:
            preconditionFailure(
                "this transaction step cannot be recorded for the linearizability check: \(self)")
        }
    }
}

extension FailedCondition {
    fileprivate var recorded: HistoryOperation.FailedCondition {
        HistoryOperation.FailedCondition(index: index, found: found, revision: revision)
    }
}

extension TransactionRejection {
    /// The rejection in the checkers' format, or nil if it does not depend on the store's contents.
    var recorded: HistoryOperation.Rejection? {
        switch self {
        case .conditionsFailed(let failed): .conditions(failed.map(\.recorded))
        case .step(let index, .notAnInteger): .step(at: index, .notAnInteger)
        case .step(let index, .overflow): .step(at: index, .overflow)
        case .step(_, .queue), .step(_, .topic), .step(_, .inbox), .step(_, .full), .step(_, .leaseNotFound),
            .step(_, .lockedBySession):
            preconditionFailure(
                "this transaction rejection cannot be recorded for the linearizability check: \(self)")
        case .overlap, .readLimitExceeded: nil
        }
    }
}

extension TransactionOutcome {
    /// Returns the outcome in the checkers' format. For a dry run, revisions after `last` are omitted,
    /// because they do not exist.
    func recorded(upTo last: Revision?) -> HistoryOperation.TransactionResponse {
        HistoryOperation.TransactionResponse(
            succeeded: succeeded, results: results.map { $0.recorded(upTo: last) },
            failed: failed.map(\.recorded))
    }
}

extension TransactionOutcome.Result {
    fileprivate func recorded(upTo last: Revision?) -> HistoryOperation.Response {
        func known(_ revision: Revision) -> Revision? { last.map { revision <= $0 } ?? true ? revision : nil }
        func observedValue(_ item: Item) -> HistoryOperation.ObservedValue {
            HistoryOperation.ObservedValue(
                value: item.value, revision: known(item.modRevision),
                createRevision: known(item.createRevision), version: item.version)
        }
        switch self {
        case .wrote(.put(let put)):
            return .written(
                revision: known(put.revision), createRevision: known(put.createRevision),
                version: put.version)
        case .wrote(.deleted(let count, let revision, _)):
            return .deleted(count, revision: count > 0 ? known(revision) : nil)
        case .wrote(.incremented(let value, let revision, let version)):
            return .incremented(value, revision: known(revision), version: version)
        case .wrote: preconditionFailure("unexpected result for a transaction step: \(self)")
        case .item(let item): return item.map { .found(observedValue($0)) } ?? .absent
        case .items(let items, _):
            return .items(
                items.filter(\.isRecorded).map { HistoryOperation.Item(key: $0.key, observedValue($0)) })
        case .transaction(let nested): return .transaction(nested.recorded(upTo: last))
        }
    }

    /// Whether the step changed the state.
    var hasChanged: Bool {
        switch self {
        case .wrote(.put), .wrote(.incremented): true
        case .wrote(.deleted(let count, _, _)): count > 0
        case .wrote, .item, .items: false
        case .transaction(let nested): nested.results.contains(where: \.hasChanged)
        }
    }
}

extension Outcome {
    /// Returns the outcome of a transaction that was only evaluated at `revision`, in the checkers' format.
    func recorded(evaluatedAt revision: Revision) -> HistoryOperation.Outcome {
        switch self {
        case .transaction(let outcome, _):
            return .ok(.transaction(outcome.recorded(upTo: revision)), at: revision)
        case .rejected(.transaction(let rejection)):
            return rejection.recorded.map { .ok(.rejected($0), at: revision) } ?? .failed("\(rejection)")
        default: preconditionFailure("unexpected outcome for a transaction: \(self)")
        }
    }
}
