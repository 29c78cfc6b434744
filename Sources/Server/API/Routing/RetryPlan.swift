// Writes that wait for an item by retrying until their result is not empty.

public import Primitives
public import Store

/// Instructions to retry a write after each relevant change, until its result is not empty.
public struct RetryPlan: Sendable, Equatable {
    /// The row whose change triggers a retry.
    public let row: RowKey
    /// The total time to keep retrying.
    public let wait: Instant.TimeAmount
    /// The outcome to report when that time has passed.
    public let emptyOutcome: Outcome
}

extension WritePlan {
    /// The retry instructions for an empty result; nil if the write is attempted only once.
    public var retry: RetryPlan? {
        switch responseKind {
        case .act(let form): return form.retry
        case .task(let form):
            guard let claim = form.claim, let wait = claim.wait, wait > .zero else { return nil }
            // A claim that accepts several task kinds is woken by a new task of any kind.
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

    /// Whether a retry could succeed, as far as this node knows. The retry may still find nothing, because
    /// the ready tasks may be of other kinds or need other labels.
    public func retryMaySucceed(in keyspace: borrowing Keyspace) -> Bool {
        if case .job(let form) = responseKind, let claim = form.claim {
            return keyspace.hasPart(of: claim.job, for: claim.worker)
        }
        guard case .task(let form) = responseKind, let claim = form.claim else { return true }
        return keyspace.hasTask(for: claim.worker, kinds: claim.kinds)
    }
}
