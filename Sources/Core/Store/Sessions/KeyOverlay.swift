import Primitives

/// The uncommitted writes of a list of ``KeyOperation``s, on top of the store.
struct KeyOverlay {
    /// The new versions, one for each key. They take precedence over `deletions`.
    private var puts: [(key: [UInt8], row: Row)] = []
    private var deletions: [KeyRange] = []
    private var visitedKeys = 0

    mutating func run(_ operations: [KeyOperation], on state: Keyspace) throws(Rejection)
        -> KeyOperationResults
    {
        var results = KeyOperationResults()
        for (position, operation) in operations.enumerated() {
            if operation.verb == .getTree {
                results.entries += try rows(in: .prefix(operation.key), state).map {
                    .init($0, hasValue: true)
                }
                continue
            }
            if operation.verb == .lock, !state.hasCapacity { throw .coordination(.full) }
            do throws(KeyOperation.Failure) {
                guard let row = try run(operation, on: state) else { continue }
                let hasValue = operation.verb == .get || operation.verb == .getOrEmpty
                results.entries.append(.init(row, hasValue: hasValue))
            } catch {
                results.failures.append(.init { ($0.position, $0.reason) = (position, error) })
            }
        }
        if !results.failures.isEmpty { results.entries = [] }
        return results
    }

    /// Returns the version that the step reports, if any.
    private mutating func run(_ step: KeyOperation, on state: Keyspace) throws(KeyOperation.Failure) -> Row? {
        let stored = try? state.row(step.key).get()
        let old = puts.first { $0.key == step.key }?.row ?? (isDeleted(step.key) ? nil : stored)
        var (session, attributes) = (old?.lease, KeyAttributes(flags: step.flags))
        let isHolder = session?.utf8.elementsEqual(step.session.utf8) == true
        switch step.verb {
        case .set: break
        case .cas: guard old?.modRevision ?? .zero == step.index else { throw .staleIndex }
        case .lock:
            guard state.hasSession(step.session), !state.predatesRestore(lease: step.session) else {
                throw .invalidSession
            }
            guard isHolder || session == nil else { throw .held }
            guard !state.isInLockDelay(step.key),
                state.restoreDelay(ofKey: step.key, lease: step.session) == nil
            else {
                throw .lockDelay
            }
            session = step.session
            attributes.lockIndex = (old?.attributes.lockIndex ?? 0) &+ (isHolder ? 0 : 1)
        case .unlock:
            guard isHolder, let old else { throw .notHeld }
            (session, attributes.lockIndex) = (nil, old.attributes.lockIndex)
        case .delete, .deleteTree, .deleteCAS:
            if step.verb == .deleteCAS, let old, old.modRevision != step.index { throw .staleIndex }
            let range: KeyRange = step.verb == .deleteTree ? .prefix(step.key) : .only(step.key)
            puts.removeAll { range.contains($0.key) }
            deletions.append(range)
            return nil
        case .getOrEmpty:
            return old
                ?? Row(Item(key: step.key, value: [], createRevision: .zero, modRevision: .zero, version: 0))
        case .checkNotExists:
            guard old == nil else { throw .exists }
            return nil
        case .get, .getTree, .checkIndex, .checkSession:
            guard let old else { throw .missing }
            if step.verb == .checkIndex, old.modRevision != step.index { throw .staleIndex }
            if step.verb == .checkSession, !isHolder, session != nil || !step.session.isEmpty {
                throw .notHeld
            }
            return old
        }
        // Consul's clients know no other leases, and would not expect the key to expire.
        if state.rules.keepsSessionsOnPut, let lease = session, !state.hasSession(lease) { session = nil }
        if let old, old.valueCount == step.value.count, old.attributes == attributes, old.lease == session,
            old.value == step.value
        {
            return old
        }
        let revision = state.revision.next
        let item = Item(
            key: step.key, value: step.value, createRevision: stored?.createRevision ?? revision,
            modRevision: revision, version: (stored?.version ?? 0) + 1, lease: session)
        let row = Row(item, attributes)
        puts.removeAll { $0.key == step.key }
        puts.append((step.key, row))
        return row
    }

    private func isDeleted(_ key: [UInt8]) -> Bool { deletions.contains { $0.contains(key) } }

    private mutating func rows(in range: KeyRange, _ state: Keyspace) throws(Rejection) -> [Row] {
        visitedKeys += state.countKeys(in: range, upTo: .max)
        guard visitedKeys <= RangeTransaction.maxVisitedKeys else { throw .transaction(.readLimitExceeded) }
        let untouched = ReadableRanges([range], without: deletions + puts.map { .only($0.key) })
        let rows = untouched.parts.flatMap { (try? state.range($0).get().rows) ?? [] }
        guard puts.contains(where: { range.contains($0.key) }) else { return rows }
        return (rows + puts.filter { range.contains($0.key) }.map(\.row)).sorted {
            unsafe SearchKey.compare($0.record.key, $1.record.key) < 0
        }
    }

    /// Writes each key at most once and in key order, as the event log requires.
    mutating func commit(to state: inout Keyspace) throws(Rejection) {
        let ranges =
            deletions.isEmpty ? [] : ReadableRanges(deletions, without: puts.map { .only($0.key) }).parts
        if state.hasStorageLimits {
            let steps = puts.map {
                Transaction.Step.put(key: $0.key, value: $0.row.value, returnPrevious: false)
            }
            if let rejection = state.quotaRejection(of: steps + ranges.map(Self.deletion)) { throw rejection }
        }
        if puts.count > 1 { puts.sort { $0.key.lexicographicallyPrecedes($1.key) } }
        let base = state.revision
        var (remaining, isChanged) = (ranges[...], false)
        for (key, row) in puts {
            while remaining.first?.start.lexicographicallyPrecedes(key) == true {
                _ = state.apply(Self.deletion(of: remaining.removeFirst()), base: base, &isChanged)
            }
            (state.revision, isChanged) = (base.next, true)
            state.write(copyOf: row)
        }
        for range in remaining { _ = state.apply(Self.deletion(of: range), base: base, &isChanged) }
    }

    private static func deletion(of range: KeyRange) -> Transaction.Step {
        range.onlyKey.map { .delete(key: $0, returnPrevious: false) } ?? .deleteRange(range)
    }
}
