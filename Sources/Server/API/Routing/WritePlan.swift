public import Primitives
public import Store

/// A parsed write request that is committed as one command.
public struct WritePlan: Sendable {
    /// The change that a write makes.
    public enum Change: Sendable {
        /// Apply this operation.
        case operation(Store.Operation)
        /// Compact the revision history, keeping this many of the newest revisions.
        case compactKeeping(UInt64)
    }

    /// Selects how the outcome is rendered.
    enum ResponseKind: Sendable {
        case put(key: [UInt8])
        case delete(key: [UInt8])
        case deleteRange
        case increment
        case compact
        case transaction(Transaction)
        case lease
        case compaction
        case request([UInt8])
        indirect case act(ActionRenderer)
        case lock(LockID)
        case announcement
        indirect case task(TaskRequestInfo)
        indirect case job(JobRequestInfo)
        case participant
    }

    /// The header or parameter that specified the write's condition.
    enum Condition: String, Sendable {
        case ifMatch = "If-Match"
        case ifNoneMatch = "If-None-Match"
        case ifRevision = "if_rev"
        case ifAbsent = "if_absent"
    }

    /// The change to make.
    public var change: Change
    /// How long the client waits for the outcome.
    public var timeout: Instant.TimeAmount
    /// How to handle the write if another node is the leader.
    public var routing: Routing
    /// The client's response preferences.
    public var traits: RequestTraits
    /// The request's path and query, for the location of a redirect.
    public var target: [UInt8]
    var responseKind: ResponseKind
    /// The header or parameter that set the write's precondition, for the error message of a 412 response.
    let condition: Condition?
    /// If set, the granted lease is kept alive while the client stays connected.
    public var hold: HoldPlan?
    /// The idempotency key, if any.
    public let idempotencyKey: IdempotencyKey?
    /// The fencing tokens that must be current.
    let fences: [Fence]
    /// The caller's trace, if the write may add tasks or queue messages.
    var trace: TraceContext?
    /// The setting that a PUT or PATCH writes.
    package var setting: Setting?
    package var sending: Sending?

    /// Returns the operation to commit. `revision` is this node's current revision, from which a "keep N
    /// revisions" compaction computes its target.
    public func operation(at revision: Revision) -> Store.Operation {
        var operation: Store.Operation = unfenced(at: revision)
        if let trace { operation = operation.storing(traceparent: trace.traceparent) }
        if case .task(let info) = responseKind, info.claim?.isProvisional == true,
            var claim: ClaimTasks = operation.action as? ClaimTasks
        {
            claim.isProvisional = true
            operation = .act(claim)
        }
        return fences.isEmpty ? operation : .fenced(fences, operation)
    }

    /// Returns the plan to use instead while some members cannot decode this plan's action.
    public func fallback(in keyspace: Keyspace) -> WritePlan? {
        if case .operation(let operation) = change, let older = keyspace.withoutUnsupportedLabels(operation) {
            var plan: WritePlan = self
            plan.change = .operation(older)
            return plan
        }
        guard case .operation(let operation) = change, let action = operation.action,
            let older = keyspace.fallback(for: action)
        else { return nil }
        var plan: WritePlan = self
        plan.change = .operation(.act(older))
        return plan
    }

    private func unfenced(at revision: Revision) -> Store.Operation {
        switch change {
        case .operation(let operation): return operation
        case .compactKeeping(let count):
            // The current revision is always kept and counts as one of the `count` revisions.
            let older = max(count, 1) - 1
            return .compact(Revision(revision.rawValue > older ? revision.rawValue - older : 0))
        }
    }
}
