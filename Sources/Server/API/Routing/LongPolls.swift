// Determines the store rows that each long poll waits for, so that a change wakes only the affected requests.

public import Primitives
public import Store

extension ReadPlan {
    /// The store row (of a lock, queue or similar resource) whose change ends the wait; nil for reads of
    /// keys.
    public var awaitedRow: RowKey? {
        if case .query(let query) = target { query.awaitedRow } else { nil }
    }

    /// Records that a long-polled key range has not changed up to `revision`, so that the next check scans
    /// only later changes.
    public mutating func markUnchanged(through revision: Revision) {
        guard case .range(var query) = target, let after = query.after else { return }
        query.after = max(after, revision)
        target = .range(query)
    }
}

extension WritePlan {
    /// The store rows that this waiting write watches: it is retried when one of them changes. A task claim
    /// watches one row per task kind that it accepts, and its worker, whose labels or capacity may change.
    public var awaitedRows: [RowKey] {
        guard let row = retry?.row else { return [] }
        guard case .task(let form) = responseKind, let claim = form.claim else { return [row] }
        let lanes: [RowKey] =
            claim.kinds.count > 1 ? Set(claim.kinds).sorted().map { RowKey(.taskLane, $0) } : [row]
        return lanes + [RowKey(.worker, claim.worker)]
    }
}

extension ReadQuery {
    /// Returns the same query, re-evaluated only when `row` changes.
    func awaiting(_ row: RowKey) -> ReadQuery {
        var query = self
        query.awaitedRow = row
        return query
    }
}
