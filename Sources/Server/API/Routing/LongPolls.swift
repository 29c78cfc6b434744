// Determines the store rows that each long poll waits for, so that a change wakes only the affected requests.

public import Primitives
public import Store

extension ReadPlan {
    /// The store row (of a lock, queue or similar resource) whose change ends the wait; nil for reads of
    /// keys.
    public var awaitedRow: RowKey? {
        switch target {
        case .tasks(let query):
            if case .one(let id) = query.target { return RowKey(.task, id.number) }
        case .jobs(let query):
            if case .one(let id) = query.target { return RowKey(.job, id.number) }
        case .query(let readQuery): return readQuery.awaitedRow
        default: break
        }
        return nil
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
    /// watches one row per task kind that it accepts.
    public var awaitedRows: [RowKey] {
        if case .task(let form) = responseKind, let kinds = form.claim?.kinds, kinds.count > 1 {
            return Set(kinds).sorted().map { RowKey(.taskLane, $0) }
        }
        return retry.map { [$0.row] } ?? []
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
