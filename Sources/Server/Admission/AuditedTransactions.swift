// Which keys a call has changed. A transaction also names those of the branches that were not taken, and the
// revocation of a lease names none.

import Primitives
package import Store

extension AuditDetails {
    package mutating func record(_ outcome: LeaseOutcome, in state: @autoclosure () -> Keyspace) {
        guard case .revoked(let count, _, let revision) = outcome, count > 0 else { return }
        self.revision = revision.rawValue
        let keyspace: Keyspace = state()
        changedKeys = ChangedKeys(unknown: count)
        // Reading changes that a large command has deferred would stall the event loop.
        guard keyspace.isHistoryComplete else { return }
        var keys: ChangedKeys = ChangedKeys()
        _ = keyspace.changes(since: Revision(revision.rawValue - 1)) { change in
            if change.revision == revision { keys.add(change.row.key) }
            return change.revision == revision
        }
        if keys.count > 0 { changedKeys = keys }
    }

    package mutating func record(
        _ result: TransactionOutcome, of transaction: Transaction, at revision: UInt64
    ) {
        var writes: Int = 0
        for case .wrote(let outcome) in result.results where outcome.changesKeys { writes += 1 }
        if !namesExactly(writes: writes) {
            var keys: ChangedKeys = ChangedKeys()
            keys.add(result, of: transaction)
            changedKeys = keys
        }
        if writes > 0 || changedKeys?.isEmpty == false { self.revision = revision }
    }

    package mutating func record(_ result: RangeTransactionResult, of transaction: RangeTransaction) {
        conditionFailed = !result.succeeded
        var writes: Int = 0
        for index in result.steps.indices where result.steps[index].changesKeys { writes += 1 }
        if !namesExactly(writes: writes) {
            var keys: ChangedKeys = ChangedKeys()
            keys.add(result, of: transaction)
            changedKeys = keys
        }
        if writes > 0 || changedKeys?.isEmpty == false { revision = result.revision.rawValue }
    }
}

extension ChangedKeys {
    fileprivate mutating func add(_ result: TransactionOutcome, of transaction: Transaction) {
        let steps: [Transaction.Step] = result.succeeded ? transaction.then : transaction.otherwise ?? []
        for (step, result) in zip(steps, result.results) {
            if case .wrote(let outcome) = result, !outcome.changesKeys { continue }
            switch step {
            case .put(let key, _, _), .leasedPut(let key, _, _, _), .delete(let key, _),
                .increment(let key, _):
                add(key)
            case .deleteRange(let range): addDeletion(of: range)
            case .transaction(let nested): if case .transaction(let inner) = result { add(inner, of: nested) }
            case .get, .list, .enqueue, .acknowledge, .topic, .participant: break
            }
        }
    }

    fileprivate mutating func add(_ result: RangeTransactionResult, of transaction: RangeTransaction) {
        for (step, result) in zip(result.succeeded ? transaction.success : transaction.failure, result.steps)
        {
            switch step {
            case .put(let put): add(put.key)
            case .delete(let range, _): if result.changesKeys { addDeletion(of: range) }
            case .transaction(let nested): if case .transaction(let inner) = result { add(inner, of: nested) }
            case .read: break
            }
        }
    }
}

extension Outcome {
    fileprivate var changesKeys: Bool {
        switch self {
        case .put, .incremented: true
        case .deleted(let count, _, _): count > 0
        default: false
        }
    }
}

extension RangeTransactionResult.Step {
    fileprivate var changesKeys: Bool {
        switch self {
        case .put: true
        case .deleted(let count, _, _): count > 0
        case .read, .transaction: false
        }
    }
}
