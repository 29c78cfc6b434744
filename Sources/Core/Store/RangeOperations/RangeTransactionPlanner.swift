import Primitives

/// Computes the result and the writes of a ``RangeTransaction`` without changing the store, so that a
/// rejected transaction has no effect.
///
/// `base` is the state before the transaction. It is passed along, because storing it would copy it.
struct RangeTransactionPlanner {
    /// A copy of the state with the first `appliedWrites` writes.
    private final class Scratch {
        var state: Keyspace
        var appliedWrites: Int = 0

        init(_ state: Keyspace) { self.state = state }
    }

    /// It exists only if a step depends on an earlier write.
    private var scratch: Scratch?
    private var writes: [Transaction.Step] = []
    /// The keys of the first `indexedWrites` writes, and of the puts among them.
    private var writtenKeys = KeyRangeSet(), putKeys = KeyRangeSet()
    private var indexedWrites: Int = 0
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
        var planner = RangeTransactionPlanner(at: state.revision, isLimited: isLimited, maxBytes: maxBytes)
        var result = try planner.plan(transaction, state)
        switch planner.readError {
        case .compacted(let compact, let current)?: throw .compacted(compact: compact, current: current)
        case .future(let current)?: throw .futureRevision(current: current)
        case nil: break
        }
        result.responseBytes = planner.returnedBytes
        return (result, planner.writes)
    }

    private init(at revision: Revision, isLimited: Bool, maxBytes: Int) {
        self.revision = revision
        self.isLimited = isLimited
        self.maxBytes = maxBytes
    }

    private mutating func plan(_ transaction: RangeTransaction, _ base: Keyspace) throws(Rejection)
        -> RangeTransactionResult
    {
        var result = RangeTransactionResult()
        for comparison in transaction.comparisons where result.succeeded {
            result.succeeded = try holds(comparison, base)
        }
        for step in result.succeeded ? transaction.success : transaction.failure {
            indexWrites()
            switch step {
            case .read(let read): result.steps.append(.read(try self.read(read, base), revision))
            case .put(let put): result.steps.append(.put(previous: try self.put(put, base), revision))
            case .delete(let range, let returnsPrevious):
                let deleted = try delete(range, returnsPrevious: returnsPrevious, base)
                result.steps.append(.deleted(count: deleted.count, previous: deleted.rows, revision))
            case .transaction(let nested): result.steps.append(.transaction(try plan(nested, base)))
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

    private mutating func holds(_ comparison: RangeTransaction.Comparison, _ base: Keyspace) throws(Rejection)
        -> Bool
    {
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

    /// Runs before each step, because only a later step needs the keys of a write.
    private mutating func indexWrites() {
        while indexedWrites < writes.count, let range = writes[indexedWrites].written {
            writtenKeys.insert(range)
            switch writes[indexedWrites] {
            case .put, .leasedPut: putKeys.insert(range)
            default: break
            }
            indexedWrites += 1
        }
    }

    private mutating func read(_ read: RangeRead, _ base: Keyspace) throws(Rejection) -> RangeResult {
        guard read.revision == nil, writtenKeys.overlaps(read.range) else {
            return try perform(read, in: base)
        }
        let copy: Scratch = scratch ?? Scratch(base)
        var isChanged: Bool = copy.state.revision > base.revision
        for write in writes[copy.appliedWrites...] {
            _ = copy.state.apply(write, base: base.revision, &isChanged)
        }
        copy.appliedWrites = writes.count
        scratch = copy
        return try perform(read, in: copy.state)
    }

    private mutating func perform(_ read: RangeRead, in state: Keyspace) throws(Rejection) -> RangeResult {
        if isLimited, read.range.onlyKey == nil {
            // Counting the current keys visits only the leaves of the tree.
            let count = state.countKeys(in: read.range, upTo: .max)
            let limit = read.revision == nil ? read.scanLimit : nil
            try charge(keys: min(count, limit ?? count) + count / 32)
            // A read of the past also visits deleted keys. Their number differs between replicas, but the
            // size of the history does not.
            if read.revision != nil { try charge(keys: state.changeCount / 4) }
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

    private mutating func put(_ put: RangeTransaction.Put, _ base: Keyspace) throws(Rejection) -> Row? {
        if writtenKeys.overlaps(.only(put.key)) { throw .transaction(.overlap(key: put.key)) }
        let needsKey = put.value == nil || put.lease == .current
        let previous = needsKey || put.returnsPrevious ? try? base.row(put.key).get() : nil
        if needsKey, previous == nil { throw .keyNotFound }
        let value = put.value ?? previous?.value ?? []
        if put.value == nil { try charge(bytes: value.count) }
        if let lease = put.lease {
            let rejection: StepRejection? = unsafe put.key.withUnsafeBytes {
                unsafe base.rejection(of: lease, for: $0)
            }
            if let rejection { throw rejection.ofPut }
            writes.append(.leasedPut(key: put.key, value: value, returnPrevious: false, lease: lease))
        } else {
            writes.append(.put(key: put.key, value: value, returnPrevious: false))
        }
        revision = base.revision.next
        guard put.returnsPrevious, let previous else { return nil }
        try charge(bytes: [previous].responseBytes())
        return previous
    }

    private mutating func delete(_ range: KeyRange, returnsPrevious: Bool, _ base: Keyspace) throws(Rejection)
        -> RangeResult
    {
        for write in putKeys.overlaps(range) ? writes : [] {
            switch write {
            case .put(let key, _, _), .leasedPut(let key, _, _, _):
                if range.contains(key) { throw .transaction(.overlap(key: key)) }
            default: break
            }
        }
        var deleted = RangeRead(range)
        deleted.countsOnly = !returnsPrevious
        let result = try read(deleted, base)
        guard result.count > 0 else { return result }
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
