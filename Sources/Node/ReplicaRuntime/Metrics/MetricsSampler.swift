package import API
import HTTPServer
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Store
import Telemetry

/// Adds a sample to the metrics history at each interval. It reads only a few counters, and never wakes an
/// idle namespace.
package final class MetricsSampler: LoopComponent {
    private struct Totals {
        let time: Instant
        let activity: NodeMetrics.Activity
        let server: HTTPServer.Counters
        let cpuSeconds = ProcessUsage.cpuTime()
    }

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let metrics: NodeMetrics
    private let transport: any ClientTransport
    private var previous: Totals?
    package private(set) var nextSample = Instant.zero
    package private(set) var history = MetricsHistory()

    init(services: RequestServices) {
        environment = services.environment
        core = services.core
        metrics = services.metrics
        transport = services.transport
    }

    package func register(with scheduler: TurnScheduler) {
        scheduler.on(.observe) { [self] in if nextSample <= now { sample() } }
    }

    private func sample() {
        // The first interval is short, so that a new node has something to show.
        nextSample = now + (previous == nil ? .seconds(1) : MetricsHistory.interval)
        let current = Totals(time: now, activity: metrics.activity(), server: transport.counters)
        defer { previous = current }
        guard let earlier = previous else { return }
        let (new, old) = (current.activity, earlier.activity)
        let seconds = (current.time - earlier.time).seconds
        history.record(at: Clock.wallTime()) { series -> Double? in
            switch series {
            case .reads: Double(new.reads - old.reads) / seconds
            case .writes: Double(new.writes - old.writes) / seconds
            case .errors: Double(new.errors - old.errors) / seconds
            case .readMedian: new.gets.quantile(0.5, since: old.gets)
            case .readTail: new.gets.quantile(0.99, since: old.gets)
            case .writeMedian: new.updates.quantile(0.5, since: old.updates)
            case .writeTail: new.updates.quantile(0.99, since: old.updates)
            case .syncMedian: new.syncs.quantile(0.5, since: old.syncs)
            case .syncTail: new.syncs.quantile(0.99, since: old.syncs)
            case .cpu: (current.cpuSeconds - earlier.cpuSeconds) / seconds
            case .received: Double(current.server.bytesReceived - earlier.server.bytesReceived) / seconds
            case .sent: Double(current.server.bytesSent - earlier.server.bytesSent) / seconds
            case .memory: Double(Memory.resident())
            case .log: Double(metrics.logBytes)
            case .store: Double(core.keyspace.logicalBytes)
            case .keys: Double(core.keyspace.count)
            }
        }
    }
}
