import Store
import Telemetry

/// A node's memory usage by category, and the budgets of the categories that have one.
package struct MemoryBreakdown {
    let usage: MemoryUsage
    let budgets: [(category: MemoryCategory, bytes: Int)]

    /// Any memory in `used` that `counted` does not account for is reported in the category `other`.
    init(counted: MemoryUsage, used: Int, caches: CacheBudget, entryCache: Int, inboxes: Int, responses: Int)
    {
        var usage = counted
        usage[.other] = max(0, used - counted.total)
        self.usage = usage
        budgets = [
            (.idempotencyRecords, min(caches.idempotencyRecords, Limits.outcomeBytes)),
            (.evictedKeys, caches.evictedKeys),
            (.finishedTasks, min(caches.finishedTasks, Limits.finishedTaskBytes)),
            (.finishedJobs, min(caches.finishedJobs, Limits.finishedJobBytes)),
            (.entryCache, entryCache), (.inboxes, inboxes), (.responses, responses),
        ]
    }

    package var categories: [(name: String, bytes: Int)] {
        MemoryCategory.allCases.map { ($0.rawValue, usage[$0]) }
    }
}

/// The metrics of a ``MemoryBreakdown``.
struct MemoryMetrics {
    private let usage, budgets: Metrics.Family

    init(_ metrics: inout Metrics) {
        usage = metrics.family(
            "parley_memory_category_bytes", .gauge, help: "Estimated memory in use, by category.",
            labels: ["category"])
        budgets = metrics.family(
            "parley_memory_budget_bytes", .gauge,
            help: "Memory budget in bytes, for each category that has one.",
            labels: ["category"])
    }

    func set(_ breakdown: MemoryBreakdown, in metrics: inout Metrics) {
        for (name, bytes) in breakdown.categories { metrics.set(metrics.gauge(in: usage, [name]), to: bytes) }
        for (category, bytes) in breakdown.budgets {
            metrics.set(metrics.gauge(in: budgets, [category.rawValue]), to: bytes)
        }
    }
}
