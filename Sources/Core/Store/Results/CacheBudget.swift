package import Primitives

/// How much memory the replicated caches may use: idempotency records, finished tasks and finished jobs.
/// Sizes are in bytes and include row overhead.
///
/// Replicas must evict the same records at the same log index, so they cannot use their own memory limits.
/// Instead, the leader derives this budget from the smallest member's limit and commits it. Until then only
/// the fixed bounds in ``Limits`` apply.
package struct CacheBudget: FieldCodable, Equatable {
    /// The memory limit that the budget was derived from, or zero if no budget has been committed.
    package var memoryLimit = 0
    /// Whether some member is out of memory. If so, the growth of the replicated caches is restricted and
    /// schedules add no tasks.
    package var isMemoryFull = false
    package var idempotencyRecords = Int.max, finishedTasks = Int.max, finishedJobs = Int.max
    /// The memory in bytes for remembering the key hashes of evicted idempotency records.
    package var evictedKeys = 0

    package init() {}

    /// The budget for nodes with this memory limit, of which the group gets one part in `divisor`.
    package init(memoryLimit: Int, divisor: Int = 1) {
        self.memoryLimit = memoryLimit
        idempotencyRecords = memoryLimit / 8 / divisor
        finishedTasks = memoryLimit / 16 / divisor
        finishedJobs = memoryLimit / 16 / divisor
        let keyBytes: Int = min(memoryLimit / 32, EvictedKeys.maxBytes)
        evictedKeys = max(keyBytes / divisor, min(keyBytes, EvictedKeys.minBytes))
    }

    package var isSet: Bool { memoryLimit > 0 }

    /// Returns the budget to use while memory is full. Each cache is capped at its current size, but gets at
    /// least a quarter of its usual budget, so that running work can still store its results.
    package func frozen(at usage: MemoryUsage) -> CacheBudget {
        func size(_ usual: Int, _ category: MemoryCategory) -> Int {
            min(usual, max(usage[category], usual / 4))
        }
        var budget = self
        budget.isMemoryFull = true
        budget.idempotencyRecords = size(idempotencyRecords, .idempotencyRecords)
        budget.finishedTasks = size(finishedTasks, .finishedTasks)
        budget.finishedJobs = size(finishedJobs, .finishedJobs)
        return budget
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("memory_limit", &memoryLimit)
        try f("memory_full", &isMemoryFull)
        try f("idempotency_records", &idempotencyRecords)
        try f("finished_tasks", &finishedTasks)
        try f("finished_jobs", &finishedJobs)
        try f("evicted_keys", &evictedKeys)
    }
}

extension CacheBudget: ActionResult {
    package static let code = ActionCode(115)
}

/// Sets the cache budget and starts evicting records that exceed it.
///
/// One command evicts only a bounded number. Timers evict the remaining finished tasks and jobs. For
/// idempotency records, the leader repeats this action while ``Coordination/hasExcessOutcomes`` is true.
package struct SetCacheBudget: Action {
    package static let code = ActionCode(115, 1)
    package var budget = CacheBudget()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try budget.fields(&f)
        try f.check(budget.isSet, "memory_limit", "must be positive")
    }

    /// Requires no permissions, because only the leader proposes this action and no HTTP route creates it.
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? { nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> CacheBudget {
        state.coordination.adopt(budget)
        return budget
    }
}

extension Coordination {
    fileprivate mutating func adopt(_ new: CacheBudget) {
        let hasFewerKeys = new.evictedKeys < budget.evictedKeys
        budget = new
        set(RowKey(.cacheBudget), new)
        if hasFewerKeys { shrinkEvictedKeys() }
        evictOutcomes(steps: 4 * Limits.sweepCount)
        if taskCounts.finished > 0 { pruneFinishedTasks() }
        if jobCounts.finished > 0 { pruneFinishedJobs() }
    }
}
