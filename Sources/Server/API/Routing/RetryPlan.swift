// Long-polling writes, such as receiving from a queue or claiming a task. They are retried until they return
// an item.

public import Primitives
public import Store

/// Instructions to retry a write after each relevant change, until its result is not empty.
public struct RetryPlan: Sendable, Equatable {
    /// The row whose change triggers a retry.
    public let row: RowKey
    /// The total time to keep retrying.
    public let wait: Instant.TimeAmount
    /// The outcome to report if `wait` elapses without a result.
    public let emptyOutcome: Outcome
}

extension WritePlan {
    /// The retry instructions for an empty result; nil if the write is attempted only once.
    public var retry: RetryPlan? {
        switch responseKind {
        case .act(let form): return form.retry
        case .task(let form):
            guard let claim = form.claim, let wait = claim.wait, wait > .zero else { return nil }
            // `awaitedRows` narrows this for a claim of several kinds.
            let row =
                claim.kinds.count == 1 ? RowKey(.taskLane, claim.kinds[0]) : RowKey(.taskLane)
            return RetryPlan(row: row, wait: wait, emptyOutcome: .coordinated(.task(.claimed([]))))
        case .job(let form):
            guard let claim = form.claim, let wait = claim.wait, wait > .zero else { return nil }
            return RetryPlan(
                row: RowKey(.returnedPart, claim.job.number), wait: wait,
                emptyOutcome: .coordinated(.job(.claimed(nil))))
        default: return nil
        }
    }

    /// Whether retrying this long-polling write could return an item, judging by this node's state. The retry
    /// may still find nothing, for example if the ready tasks are of other kinds.
    public func retryMaySucceed(in keyspace: Keyspace) -> Bool {
        if case .job(let form) = responseKind, let claim = form.claim {
            return keyspace.hasPart(of: claim.job, for: claim.worker)
        }
        guard case .task(let form) = responseKind, let claim = form.claim else { return true }
        return keyspace.hasTask(for: claim.worker, kinds: claim.kinds)
    }
}
