// Converts the clients' operations into an operation history for the linearizability and revision checkers.

public import Linearizability
import Primitives
import Store

extension Simulation {
    /// The history of client operations so far.
    public var history: History {
        // Build the operation history from the simulated clients, which are the only external writers. Leave
        // out compactions, because they change nothing that the clients can observe.
        let clientOperations = operations.filter { !$0.action.isCompaction && !$0.isOutsideHistory }.map(
            \.recorded)
        return History(clientOperations + otherRevisions.recorded, isExclusive: otherRevisions.isComplete)
    }

    /// Checks the recorded client operations for revision order and linearizability.
    func checkHistory() {
        let history = history
        switch checkRevisions(history, budget: Self.searchBudget) {
        case .violation(let example): return fail("history", describe(example))
        case .linearizable, .undecided: break
        }
        if case .violation(let example) = checkLinearizability(history, budget: Self.searchBudget) {
            fail("history", describe(example))
        }
    }

    /// The maximum number of steps in the search for a linearization. It suffices for ordinary operation
    /// histories, and bounds the time spent on hard ones.
    private static var searchBudget: Int { 80_000 }

    private func describe(_ example: Counterexample) -> String {
        let involved = example.operations.map { "#\($0.id)" }.joined(separator: " ")
        return "\(example.kind.rawValue): \(example.reason) (operations \(involved))"
    }
}

extension OperationRecord {
    /// The operation in the checkers' format.
    var recorded: HistoryOperation {
        HistoryOperation(
            id: number, client: client, node: "n\(node + 1)", action: recordedAction,
            invoked: invoked.nanoseconds, returned: returned?.nanoseconds, outcome: recordedOutcome)
    }

    private var recordedAction: HistoryOperation.Action {
        switch action {
        case .get(let key, let isStale): return .get(key, isStale ? .stale : .linearizable)
        case .range(let range, _, let isStale):
            // A range read that hit its limit says nothing about later keys, so end the recorded range at the
            // last key returned.
            var end = range.end ?? [CoordinationClient.keyPrefix]
            if case .items(let items, true, _)? = outcome, let last = items.last {
                let next = last.key + [0]
                if next.lexicographicallyPrecedes(end) { end = next }
            }
            return .list(.range(start: range.start, end: end), isStale ? .stale : .linearizable)
        case .evaluate(let transaction): return .transaction(transaction.recorded, dry: true)
        case .write(let operation, _): return operation.recorded
        }
    }

    private var recordedOutcome: HistoryOperation.Outcome {
        switch outcome {
        case nil: .unknown("no response yet")
        case .unknown(let reason): .unknown(reason)
        case .refused(let reason): .failed(reason)
        case .item(let item, let revision):
            .ok(item.map { .found($0.observedValue) } ?? .absent, at: revision)
        case .items(let items, _, let revision):
            .ok(
                .items(
                    items.filter(\.isRecorded).map { HistoryOperation.Item(key: $0.key, $0.observedValue) }),
                at: revision)
        case .evaluated(let outcome, let revision): outcome.recorded(evaluatedAt: revision)
        case .written(let outcome): outcome.recorded
        }
    }
}

extension Item {
    /// Whether the item's key is covered by the linearizability check. Keys of the coordination workload are
    /// not.
    var isRecorded: Bool { key.first != CoordinationClient.keyPrefix }

    fileprivate var observedValue: HistoryOperation.ObservedValue {
        HistoryOperation.ObservedValue(
            value: value, revision: modRevision, createRevision: createRevision, version: version)
    }
}

extension Store.Precondition {
    fileprivate var recorded: HistoryOperation.Condition {
        switch self {
        case .revision(let revision): .revision(revision)
        case .absent: .absent
        case .exists: .exists
        }
    }
}

extension Store.Operation {
    fileprivate var recorded: HistoryOperation.Action {
        switch self {
        case .put(let key, let value, let condition, _): .put(key, value: value, if: condition?.recorded)
        case .delete(let key, let condition, _, let mustExist):
            .delete(key, if: condition?.recorded, mustExist: mustExist)
        case .deleteRange(let range): .deleteRange(.range(start: range.start, end: range.end))
        case .increment(let key, let amount): .increment(key, by: amount)
        case .batch(let puts, let createOnly):
            .batch(puts.map { HistoryOperation.Put(key: $0.key, value: $0.value) }, createOnly: createOnly)
        case .transaction(let transaction): .transaction(transaction.recorded)
        case .compact, .leasedPut, .coordinate, .fenced, .typed:
            preconditionFailure("this operation cannot be recorded for the linearizability check: \(self)")
        }
    }
}

extension Outcome {
    fileprivate var recorded: HistoryOperation.Outcome {
        switch self {
        case .put(let put):
            return .ok(
                .written(revision: put.revision, createRevision: put.createRevision, version: put.version))
        case .deleted(let count, let revision, _):
            return count > 0
                ? .ok(.deleted(count, revision: revision)) : .ok(.deleted(0), at: revision)
        case .incremented(let value, let revision, let version):
            return .ok(.incremented(value, revision: revision, version: version))
        case .batch(let results, let revision):
            let recordedResults = results.map { result -> HistoryOperation.BatchResult in
                if case .put(let revision) = result { .written(revision) } else { .exists }
            }
            let hasWritten = results.contains { $0 != .exists }
            return .ok(.batch(recordedResults), at: hasWritten ? nil : revision)
        case .replayed(let outcome, _): return outcome.recorded
        case .coordinated:
            preconditionFailure("this outcome cannot be recorded for the linearizability check: \(self)")
        case .transaction(let outcome, let revision):
            let response = outcome.recorded(upTo: nil)
            return outcome.results.contains(where: \.hasChanged)
                ? .ok(.transaction(response, revision: revision)) : .ok(.transaction(response), at: revision)
        case .compacted(let revision): return .ok(.deleted(0), at: revision)
        case .rejected(.transaction(let rejection)):
            return rejection.recorded.map { .ok(.rejected($0)) } ?? .failed("\(rejection)")
        case .rejected(let rejection): return .ok(.rejected(rejection.recorded))
        }
    }
}

extension Rejection {
    fileprivate var recorded: HistoryOperation.Rejection {
        switch self {
        case .preconditionFailed(let current): .condition(current.map { .revision($0) } ?? .absent)
        case .keyNotFound: .notFound
        case .notAnInteger: .notAnInteger
        case .overflow: .overflow
        case .compacted, .futureRevision, .transaction, .coordination, .cancelled, .keyReused,
            .fenceStale, .malformedCommand:
            preconditionFailure("unexpected rejection for a recorded operation: \(self)")
        }
    }
}
