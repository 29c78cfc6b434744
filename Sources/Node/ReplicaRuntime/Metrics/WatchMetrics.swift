import NodeServices
import Telemetry
import Watches

/// The watch metrics.
struct WatchMetrics {
    private let watchers: Metrics.Gauge
    private let behind: Metrics.Gauge
    private let lockWatchers: Metrics.Gauge
    private let counters: [Metrics.Counter]

    init(_ metrics: inout Metrics) {
        watchers = metrics.gauge("parley_watchers", help: "Open watches.")
        behind = metrics.gauge(
            "parley_watchers_behind", help: "Open watches that are catching up on past revisions.")
        lockWatchers = metrics.gauge(
            "parley_claim_watchers", help: "Open watches of locks and elections.")
        counters = [
            metrics.counter("parley_watch_begun_total", help: "Watches started."),
            metrics.counter(
                "parley_watch_pieces_sent_total", help: "Revisions sent to watches, counted once per watch."),
            metrics.counter("parley_watch_pieces_written_total", help: "Revisions encoded for watches."),
            metrics.counter(
                "parley_watch_fell_behind_total",
                help: "Times that a watch fell behind because its client read slowly."),
            metrics.counter(
                "parley_watch_compacted_total",
                help: "Watches that ended because their next revision was compacted."),
            metrics.counter(
                "parley_claim_watch_states_sent_total",
                help: "State updates sent to lock and election watches, counted once per watch."),
            metrics.counter(
                "parley_claim_watch_states_written_total",
                help: "State updates encoded for lock and election watches."),
            metrics.counter(
                "parley_claim_watch_passed_over_total",
                help: "Times that a lock or election watch was skipped because its client was not reading."),
        ]
    }

    static func counts(_ watches: WatchTable, _ streams: Streams, _ locks: LockStateCache) -> StoreCounts {
        StoreCounts(
            watchGauges: [watches.count, watches.unsyncedCount, streams.count(of: .lock)],
            watchCounters: [
                watches.counters.opened, watches.counters.chunks, watches.counters.written,
                watches.counters.fellBehind, watches.counters.compacted, locks.sentCount, locks.encodedCount,
                streams.skipCounts[.lock] ?? 0,
            ])
    }

    func set(_ counts: StoreCounts, in metrics: inout Metrics) {
        for (gauge, value) in zip([watchers, behind, lockWatchers], counts.watchGauges) {
            metrics.set(gauge, to: value)
        }
        for (counter, value) in zip(counters, counts.watchCounters) { metrics.set(counter, to: value) }
    }
}
