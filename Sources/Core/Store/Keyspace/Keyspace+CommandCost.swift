import Primitives

// Estimates whether a command changes so many keys that applying it would delay other requests.

extension Keyspace {
    /// Returns whether a command may change more than `limit` keys. Returns true when an exact answer would
    /// be expensive.
    func changesMore(than limit: Int, _ operation: borrowing OperationView) -> Bool {
        guard count > limit else { return false }
        return switch unsafe operation {
        case .deleteRange(let start, let end):
            unsafe countKeys(KeyRange(start: [UInt8](start), end: end.map { unsafe [UInt8]($0) })) > limit
        case .transaction(let transaction): countKeys(transaction) > limit
        case .coordinate(.act(let action)) where type(of: action.value) == PutQuota.self:
            // Setting a quota scans all keys under the prefix.
            countKeys(.prefix(Array((action.value as? PutQuota)?.quota.prefix.utf8 ?? "".utf8))) > limit
        case .coordinate(.act(let action)) where type(of: action.value) == ApplyRangeTransaction.self:
            (action.value as? ApplyRangeTransaction).map { countKeys($0.transaction, upTo: limit) } ?? 0
                > limit
        case .coordinate(.act(let action)) where type(of: action.value) == ApplyKeyOperations.self:
            (action.value as? ApplyKeyOperations)?.operations.contains {
                $0.verb.isTree && countKeys(in: .prefix($0.key), upTo: limit) > limit
            } ?? false
        case .coordinate(let command): mayEndLeases(command) && coordination.count(RowKey(.leasedKey)) > limit
        // The cost of these operations is bounded by the size of the command.
        default: false
        }
    }

    private func mayEndLeases(_ command: CoordinationCommand) -> Bool {
        switch command {
        case .timers(.fire): true
        case .act(let action): type(of: action.value).endsLeases
        default: false
        }
    }

    private func countKeys(_ transaction: Transaction) -> Int {
        var count = 0
        for step in transaction.then + (transaction.otherwise ?? []) {
            switch step {
            case .deleteRange(let range): count += countKeys(range)
            case .transaction(let nested): count += countKeys(nested)
            case .put, .delete, .increment, .get, .list, .enqueue, .acknowledge, .leasedPut: break
            }
        }
        return count
    }

    private func countKeys(_ transaction: RangeTransaction, upTo limit: Int) -> Int {
        var count = 0
        transaction.forEachStep { step in
            if case .delete(let range, _) = step { count += countKeys(in: range, upTo: limit) }
        }
        return count
    }

    private func countKeys(_ range: KeyRange) -> Int { (try? countKeys(in: range).get()) ?? 0 }
}
