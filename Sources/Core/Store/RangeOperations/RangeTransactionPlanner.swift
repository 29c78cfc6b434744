import Primitives

/// Computes the result and the writes of a ``RangeTransaction`` without changing the store, so that a
/// rejected transaction has no effect.
struct RangeTransactionPlanner {
    /// The state before the transaction.
    private let base: Keyspace
    /// A copy with the first `appliedWrites` writes. It exists only if a step depends on an earlier write.
    private var scratch: Keyspace?
    private var appliedWrites = 0
    private var writes: [Transaction.Step] = []
    /// The keys of all writes, and of the puts among them.
    private var writtenKeys = KeyRangeSet(), putKeys = KeyRangeSet()
    private var revision: Revision
    /// An invalid revision, which is reported only if no put is invalid.
    private var readError: ReadError?
    /// Whether the number of visited keys is limited.
    private let isLimited: Bool
    private let maxBytes: Int
    private var visitedKeys = 0
    private var returnedBytes = 0

    static func plan(
        _ transaction: RangeTransaction, in state: Keyspace, isLimited: Bool, maxBytes: Int
    ) throws(Rejection) -> (result: RangeTransactionResult, writes: [Transaction.Step]) {
        var planner = RangeTransactionPlanner(base: state, isLimited: isLimited, maxBytes: maxBytes)
        var result = try planner.plan(transaction)
        switch planner.readError {
        case .compacted(let compact, let current)?: throw .compacted(compact: compact, current: current)
        case .future(let current)?: throw .futureRevision(current: current)
        case nil: break
        }
        result.responseBytes = planner.returnedBytes
        return (result, planner.writes)
    }

    private init(base: Keyspace, isLimited: Bool, maxBytes: Int) {
        (self.base, self.isLimited, self.maxBytes, revision) = (base, isLimited, maxBytes, base.revision)
    }

    private mutating func plan(_ transaction: RangeTransaction) throws(Rejection) -> RangeTransactionResult {
        var result = RangeTransactionResult()
        for comparison in transaction.comparisons where result.succeeded {
            result.succeeded = try holds(comparison)
        }
        for step in result.succeeded ? transaction.success : transaction.failure {
            switch step {
            case .read(let read): result.steps.append(.read(try self.read(read), revision))
            case .put(let put): result.steps.append(.put(previous: try self.put(put), revision))
            case .delete(let range, let returnsPrevious):
                let deleted = try delete(range, returnsPrevious: returnsPrevious)
                result.steps.append(.deleted(count: deleted.count, previous: deleted.rows, revision))
            case .transaction(let nested): result.steps.append(.transaction(try plan(nested)))
            }
        }
        return result
    }

    private mutating func charge(keys: Int = 0, bytes: Int = 0) throws(Rejection) {
        (visitedKeys, returnedBytes) = (visitedKeys + keys, returnedBytes + bytes)
        guard returnedBytes <= maxBytes, !isLimited || visitedKeys <= RangeTransaction.maxVisitedKeys else {
            throw .transaction(.readLimitExceeded)
        }
    }

    // MARK: Comparisons

    private mutating func holds(_ comparison: RangeTransaction.Comparison) throws(Rejection) -> Bool {
        if let key = comparison.range.onlyKey { return comparison.holds(for: try? base.row(key).get()) }
        if isLimited { try charge(keys: base.countKeys(in: comparison.range, upTo: .max)) }
        var holds: Bool?
        _ = base.forEach(in: comparison.range) { row in
            holds = comparison.holds(for: row)
            return holds == true
        }
        return holds ?? comparison.holds(for: nil)
    }

    // MARK: Steps

    /// Returns a state in which `range` reflects the writes so far.
    private mutating func state(for range: KeyRange) -> Keyspace {
        guard writtenKeys.overlaps(range) else { return base }
        var state = scratch.take() ?? base
        var isChanged = state.revision > base.revision
        for write in writes[appliedWrites...] { _ = state.apply(write, base: base.revision, &isChanged) }
        (scratch, appliedWrites) = (state, writes.count)
        return state
    }

    private mutating func read(_ read: RangeRead) throws(Rejection) -> RangeResult {
        let state = read.revision == nil ? state(for: read.range) : base
        if isLimited, read.range.onlyKey == nil {
            // Counting the current keys visits only the leaves of the tree.
            let count = state.countKeys(in: read.range, upTo: .max)
            let limit = read.revision == nil ? read.scanLimit : nil
            try charge(keys: min(count, limit ?? count) + count / 32)
            // A read of the past also visits deleted keys. Their number differs between replicas, but the
            // size of the history does not.
            if read.revision != nil { try charge(keys: base.changeCount / 4) }
        }
        switch state.read(read) {
        case .success(let result):
            try charge(bytes: result.rows.responseBytes(withValues: !read.omitsValues))
            return result
        case .failure(let error):
            readError = readError ?? error
            return RangeResult()
        }
    }

    private mutating func put(_ put: RangeTransaction.Put) throws(Rejection) -> Row? {
        let range: KeyRange = .only(put.key)
        if writtenKeys.overlaps(range) { throw .transaction(.overlap(key: put.key)) }
        writtenKeys.insert(range)
        putKeys.insert(range)
        let needsKey = put.value == nil || put.lease == .current
        let previous = needsKey || put.returnsPrevious ? try? base.row(put.key).get() : nil
        if needsKey, previous == nil { throw .keyNotFound }
        let value = put.value ?? previous?.value ?? []
        if put.value == nil { try charge(bytes: value.count) }
        if let lease = put.lease {
            switch base.rejection(of: lease) {
            case nil: break
            case .leaseNotFound(let id): throw .coordination(.leaseNotFound(id))
            default: throw .coordination(.full)
            }
            writes.append(.leasedPut(key: put.key, value: value, returnPrevious: false, lease: lease))
        } else {
            writes.append(.put(key: put.key, value: value, returnPrevious: false))
        }
        revision = base.revision.next
        guard put.returnsPrevious, let previous else { return nil }
        try charge(bytes: [previous].responseBytes())
        return previous
    }

    private mutating func delete(_ range: KeyRange, returnsPrevious: Bool) throws(Rejection) -> RangeResult {
        for write in putKeys.overlaps(range) ? writes : [] {
            switch write {
            case .put(let key, _, _), .leasedPut(let key, _, _, _):
                if range.contains(key) { throw .transaction(.overlap(key: key)) }
            default: break
            }
        }
        var deleted = RangeRead(range)
        deleted.countsOnly = !returnsPrevious
        let result = try read(deleted)
        guard result.count > 0 else { return result }
        writtenKeys.insert(range)
        writes.append(range.onlyKey.map { .delete(key: $0, returnPrevious: false) } ?? .deleteRange(range))
        revision = base.revision.next
        return result
    }
}

extension RangeTransaction.Comparison {
    fileprivate func holds(for row: Row?) -> Bool {
        func compare(_ actual: Int64, _ operand: Int64) -> Bool {
            relation.holds(actual > operand ? 1 : 0, actual < operand ? 1 : 0)
        }
        return switch operand {
        case .value(let value): row.map { relation.holds($0.value, value) } ?? false
        case .version(let number): compare(Int64(clamping: row?.version ?? 0), number)
        case .createRevision(let number): compare(Int64(clamping: row?.createRevision.rawValue ?? 0), number)
        case .modRevision(let number): compare(Int64(clamping: row?.modRevision.rawValue ?? 0), number)
        case .lease(let number): compare(row?.lease.map(LeaseNumber.number) ?? 0, number)
        }
    }
}
