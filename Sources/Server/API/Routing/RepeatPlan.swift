// Writes that are tried again until they give something.

public import Primitives
public import Store

/// A wish to try a write again, whenever something has changed, until it gives something.
public struct RepeatPlan: Sendable, Equatable {
    /// It makes sense to try again when this row was said to have changed.
    public let row: RowKey
    /// For how long, in all.
    public let wait: Instant.Span
    /// What comes of it when the time is over.
    public let nothing: Outcome
}

extension WritePlan {
    /// Whether the write is to be tried again while it gives nothing, and when; nil: it is tried once.
    public var repeats: RepeatPlan? {
        switch form {
        case .act(let form): return form.repeats
        case .task(let form):
            guard let claim = form.claim, let wait = claim.wait, wait > .zero else { return nil }
            // Who asks for several kinds is told of all.
            let row =
                claim.kinds.count == 1 ? RowKey(.taskLane, claim.kinds[0]) : RowKey(.taskLane)
            return RepeatPlan(row: row, wait: wait, nothing: .coordinated(.task(.claimed([]))))
        case .job(let form):
            guard let claim = form.claim, let wait = claim.wait, wait > .zero else { return nil }
            return RepeatPlan(
                row: RowKey(.returnedPart, claim.job.number), wait: wait,
                nothing: .coordinated(.job(.claimed(nil))))
        default: return nil
        }
    }

    /// Whether it makes sense to try again, as far as this node knows: tasks that are ready may be of other
    /// kinds, or need other labels.
    public func mayFind(in keyspace: borrowing Keyspace) -> Bool {
        if case .job(let form) = form, let claim = form.claim {
            return keyspace.hasPart(of: claim.job, for: claim.worker)
        }
        guard case .task(let form) = form, let claim = form.claim else { return true }
        return keyspace.hasTask(for: claim.worker, kinds: claim.kinds)
    }
}
