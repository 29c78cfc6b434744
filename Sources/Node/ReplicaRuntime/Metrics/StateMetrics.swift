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

    func set(_ coordination: Coordination, in metrics: inout Metrics) {
        for state in TaskState.allCases {
            metrics.set(metrics.gauge(in: tasks, ["\(state)"]), to: coordination.taskCounts[state])
        }
        for kind in LockKind.allCases {
            let locks = coordination.lockCounts(of: kind)
            metrics.set(metrics.gauge(in: holders, ["\(kind)"]), to: locks.holders)
            metrics.set(metrics.gauge(in: waiters, ["\(kind)"]), to: locks.waiters)
        }
        for (gauge, total) in zip(totals, coordination.totals) { metrics.set(gauge, to: total.count) }
    }

    func set(_ usage: ProcessUsage, in metrics: inout Metrics) {
        metrics.set(processorSeconds, to: usage.cpuSeconds)
        metrics.set(descriptors, to: usage.descriptors)
        metrics.set(descriptorLimit, to: usage.descriptorLimit)
        metrics.set(residentBytes, to: usage.residentBytes)
    }
}
