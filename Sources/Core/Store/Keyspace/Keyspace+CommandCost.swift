import Primitives

// Estimates whether a command visits so many keys that applying it would delay other requests.

extension Keyspace {
    /// Counting current keys visits only the leaves of the tree, so it is this much cheaper than a scan.
    package static let keysPerCountStep: Int = 64

    /// Returns whether a command may visit more than `limit` keys. Returns true when an exact answer would
    /// be expensive.
    func changesMore(than limit: Int, _ operation: borrowing OperationView) -> Bool {
        guard count > limit else { return false }
        return switch unsafe operation {
        case .deleteRange(let start, let end):
            unsafe countKeys(KeyRange(start: [UInt8](start), end: end.map { unsafe [UInt8]($0) })) > limit
        case .transaction(let transaction): countKeys(transaction, upTo: limit) > limit
        case .coordinate(.conditional(_, let command)): unsafe changesMore(than: limit, .coordinate(command))
        case .coordinate(.act(let action)) where action.value.scannedKeys(in: self, upTo: limit) > limit: true
        case .coordinate(let command): mayEndLeases(command) && coordination.count(RowKey(.leasedKey)) > limit
        // The cost of these operations is bounded by the size of the command.
        default: false
        }
    }

    /// Estimates how many keys an operation visits in ranges. The result is inexact beyond `limit`.
    package func scannedKeys(of operation: Operation, upTo limit: Int) -> Int {
        switch operation {
        case .deleteRange(let range): countKeys(in: range, upTo: limit)
        case .transaction(let transaction): countKeys(transaction, upTo: limit)
        case .coordinate(let command): command.action?.scannedKeys(in: self, upTo: limit) ?? 0
        case .typed(_, let inner), .fenced(_, let inner): scannedKeys(of: inner, upTo: limit)
        default: 0
        }
    }

    private func mayEndLeases(_ command: CoordinationCommand) -> Bool {
        switch command {
        case .timers(.fire): true
        case .act(let action): type(of: action.value).endsLeases
        default: false
        }
    }

    /// Estimates how many keys a transaction visits. The result is inexact beyond `limit`.
    package func countKeys(_ transaction: Transaction, upTo limit: Int) -> Int {
        var count = 0
        for case .count(let range, _, _) in transaction.conditions where count <= limit {
            count +=
                countKeys(in: range, upTo: min(limit, self.count) * Self.keysPerCountStep)
                / Self.keysPerCountStep
        }
        for step in transaction.then + (transaction.otherwise ?? []) {
            switch step {
            case .deleteRange(let range): count += countKeys(range)
            case .transaction(let nested): count += countKeys(nested, upTo: limit)
            case .list(let range, let limit): count += min(limit, countKeys(in: range, upTo: limit))
            case .put, .delete, .increment, .get, .enqueue, .acknowledge, .topic, .leasedPut, .participant:
                break
            }
        }
        return count
    }

    func countKeys(_ transaction: RangeTransaction, upTo limit: Int) -> Int {
        var count = 0
        func add(_ range: KeyRange) {
            if count <= limit, range.onlyKey == nil { count += countKeys(in: range, upTo: limit) }
        }
        for comparison in transaction.comparisons { add(comparison.range) }
        transaction.forEachStep { step in
            switch step {
            case .delete(let range, _): add(range)
            case .read(let read): add(read.range)
            case .transaction(let nested): for comparison in nested.comparisons { add(comparison.range) }
            case .put: break
            }
        }
        return count
    }

    private func countKeys(_ range: KeyRange) -> Int { (try? countKeys(in: range).get()) ?? 0 }
}

extension PutQuota {
    package func scannedKeys(in state: Keyspace, upTo limit: Int) -> Int {
        state.countKeys(in: .prefix(Array(quota.prefix.utf8)), upTo: limit)
    }
}

extension ApplyKeyOperations {
    package func scannedKeys(in state: Keyspace, upTo limit: Int) -> Int {
        var count: Int = 0
        for operation in operations where operation.verb.isTree && count <= limit {
            count += state.countKeys(in: .prefix(operation.key), upTo: limit)
        }
        return count
    }
}
