package import API
import Admission
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Store
import Telemetry
import Transport

/// Adds a sample to the metrics history at each interval. It reads only a few counters, and never wakes an
/// idle namespace.
package final class MetricsSampler: EnvironmentAccess {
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
    private let calls: NodeScheduler
    private var previous: Totals?
    package private(set) var nextSample = Instant.zero
    package private(set) var history = MetricsHistory()
    package var namespaceCounts: () -> NamespaceMetrics.Counts = { .init() }

    init(core: ReplicaCore, metrics: NodeMetrics, transport: any ClientTransport, admission: AdmissionControl)
    {
        environment = core.environment
        self.core = core
        self.metrics = metrics
        self.transport = transport
        calls = admission.scheduler.node
    }

    func sampleIfDue() { if nextSample <= now { sample() } }

    private func sample() {
        // The first interval is short, so that a new node has something to show.
        nextSample = now + (previous == nil ? .seconds(1) : MetricsHistory.interval)
        let totals: MetricTotals? = configuration.namespace == nil ? account.ledger.metrics : nil
        totals?.load = calls.load
        let current = Totals(
            time: now, activity: metrics.activity(adding: totals), server: transport.counters)
        defer { previous = current }
        guard let earlier = previous else { return }
        let (new, old) = (current.activity, earlier.activity)
        let seconds = (current.time - earlier.time).seconds
        let namespaces: NamespaceMetrics.Counts = namespaceCounts()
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
            case .log: Double(metrics.logBytes + namespaces.logBytes)
            case .store: Double(core.keyspace.logicalBytesInGroup + namespaces.logicalBytes)
            case .keys: Double(core.keyspace.countInGroup + namespaces.keys)
            }
        }
    }
}
