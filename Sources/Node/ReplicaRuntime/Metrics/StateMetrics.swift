import Platform
import Store
import Telemetry

/// Metrics for the size of the coordination state, and the standard Prometheus process metrics.
struct StateMetrics {
    private let tasks, holders, waiters: Metrics.Family
    private let totals: [Metrics.Gauge]
    private let processorSeconds, descriptors, descriptorLimit, residentBytes: Metrics.Gauge

    init(_ metrics: inout Metrics) {
        tasks = metrics.family("parley_tasks", .gauge, help: "Tasks, by state.", labels: ["state"])
        holders = metrics.family(
            "parley_claim_holders", .gauge, help: "Holders of locks, elections and semaphores.",
            labels: ["kind"])
        waiters = metrics.family(
            "parley_claim_waiters", .gauge, help: "Waiters for locks, elections and semaphores.",
            labels: ["kind"])
        var totals: [Metrics.Gauge] = []
        for total in Keyspace().coordination.totals {
            totals.append(metrics.gauge("parley_\(total.name)", help: total.help))
        }
        self.totals = totals
        processorSeconds = metrics.gauge(
            in: metrics.family(
                "process_cpu_seconds_total", .total, help: "Total user and system CPU time in seconds."))
        descriptors = metrics.gauge("process_open_fds", help: "Open file descriptors.")
        descriptorLimit = metrics.gauge("process_max_fds", help: "Maximum number of open file descriptors.")
        residentBytes = metrics.gauge(
            "process_resident_memory_bytes", help: "Resident memory in bytes, including reclaimable pages.")
    }

    static func counts(of coordination: Coordination) -> [Int] {
        var counts: [Int] = TaskState.allCases.map { coordination.taskCounts[$0] }
        for kind in LockKind.allCases {
            let locks = coordination.lockCounts(of: kind)
            counts += [locks.holders, locks.waiters]
        }
        return counts + coordination.totals.map(\.count)
    }

    func set(_ counts: StoreCounts, in metrics: inout Metrics) {
        var gauges: [Metrics.Gauge] = TaskState.allCases.map { metrics.gauge(in: tasks, ["\($0)"]) }
        for kind in LockKind.allCases {
            gauges += [metrics.gauge(in: holders, ["\(kind)"]), metrics.gauge(in: waiters, ["\(kind)"])]
        }
        for (gauge, count) in zip(gauges + totals, counts.coordination) { metrics.set(gauge, to: count) }
    }

    func set(_ usage: ProcessUsage, in metrics: inout Metrics) {
        metrics.set(processorSeconds, to: usage.cpuSeconds)
        metrics.set(descriptors, to: usage.descriptors)
        metrics.set(descriptorLimit, to: usage.descriptorLimit)
        metrics.set(residentBytes, to: usage.residentBytes)
    }
}
