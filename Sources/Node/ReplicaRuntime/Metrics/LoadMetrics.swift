import Admission
import Primitives
import Telemetry

/// The metrics of the node's scheduler. They are added to each scrape, because their labels change.
struct LoadMetrics {
    let scheduler: NodeScheduler
    /// Metrics need no credentials, so they name no client while authentication is on.
    let namesSource: Bool

    func add(to metrics: inout Metrics) {
        let monitor: LoadMonitor = scheduler.monitor
        let shed: Metrics.Family = metrics.family(
            "parley_requests_shed_total", .counter, help: "Requests rejected because of overload.",
            labels: ["reason"])
        for reason in Overload.allCases {
            metrics.set(metrics.counter(in: shed, [reason.rawValue]), to: monitor.rejections[reason] ?? 0)
        }
        metrics.set(
            metrics.gauge("parley_requests_queued", help: "Requests that wait for their turn."),
            to: scheduler.jobCount)
        metrics.set(
            metrics.counter("parley_slow_requests_total", help: "Requests that took 0.1 s of CPU time."),
            to: monitor.slowCount)
        metrics.set(
            metrics.counter(
                "parley_shared_reads_total", help: "Slow reads that reused the result of another."),
            to: scheduler.reads.sharedCount)
        let overloaded: Metrics.Family = metrics.family(
            "parley_overloaded", .gauge,
            help: "Whether the node was overloaded in the last minute, and its heaviest client.",
            labels: ["source"])
        let source: String? = namesSource ? monitor.heaviestFlow(at: scheduler.now)?.description : nil
        metrics.set(metrics.gauge(in: overloaded, [source ?? ""]), to: monitor.overload == nil ? 0 : 1)
    }
}
