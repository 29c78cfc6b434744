import Admission
import Telemetry

/// The metrics of the node's schedulers. They are added to each scrape, because their labels change.
struct LoadMetrics {
    let load: NodeLoad
    /// Metrics need no credentials, so they name no client while authentication is on.
    let namesSource: Bool

    func add(to metrics: inout Metrics) {
        let shed: Metrics.Family = metrics.family(
            "parley_requests_shed_total", .counter, help: "Requests rejected because of overload.",
            labels: ["reason"])
        for reason in Overload.allCases {
            metrics.set(metrics.counter(in: shed, [reason.rawValue]), to: load.rejections(reason))
        }
        metrics.set(
            metrics.gauge("parley_requests_queued", help: "Requests that wait for their turn."),
            to: load.queuedCount)
        metrics.set(
            metrics.counter("parley_slow_requests_total", help: "Requests that took 0.1 s of CPU time."),
            to: load.slowCount)
        metrics.set(
            metrics.counter(
                "parley_shared_reads_total", help: "Slow reads that reused the result of another."),
            to: load.sharedReadCount)
        let overloaded: Metrics.Family = metrics.family(
            "parley_overloaded", .gauge,
            help: "Whether the node was overloaded in the last minute, and its heaviest client.",
            labels: ["source"])
        let source: String? = namesSource ? load.heaviestFlow?.description : nil
        metrics.set(metrics.gauge(in: overloaded, [source ?? ""]), to: load.overload == nil ? 0 : 1)
    }
}
