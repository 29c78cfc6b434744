import API
import Diagnostics
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Transport

/// Wires the doctor to the components whose state it reports.
struct DiagnosticsComponents {
    let collector: DiagnosticsCollector
    let endpoint: DiagnosticsEndpoint
    let metrics: ClusterMetricsEndpoint

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        operations: OperationsComponents
    ) {
        let sources = DiagnosticsCollector.Sources(
            process: {
                operations.resources.stats() + Self.processStats(services) + operations.backups.stats
            },
            replica: { operations.serviceState.stats + [operations.consistency.stats] },
            watchers: { replica.watches.counts },
            rejectedConnections: { services.transport.counters.rejected },
            peerVersion: { network.formatLevels.levels[$0]?.version })
        collector = DiagnosticsCollector(services: services, sources: sources)
        endpoint = DiagnosticsEndpoint(
            services: services, validator: network.validator, collector: collector,
            memoryBreakdown: { operations.resources.memoryBreakdown })
        metrics = ClusterMetricsEndpoint(
            services: services, validator: network.validator, history: { operations.sampler.history })
    }

    /// Returns the diagnostic checks for file descriptors, the clock and certificates.
    private static func processStats(_ services: RequestServices) -> [any DiagnosticCheck] {
        let (use, clock) = (ProcessUsage.now(), services.clocks.wallClock)
        let stats: [any DiagnosticCheck] = [
            DescriptorStats(
                open: use.descriptors, limit: use.descriptorLimit,
                connections: services.transport.openConnections,
                maxConnections: services.transport.maxConnections),
            ClockStats(correction: clock.isWrong ? .microseconds(Int(clock.correction)) : .zero),
        ]
        return stats
            + (services.shared.serverSecrets?.stats(hasPeers: !services.environment.memberList.peers.isEmpty)
                ?? [])
    }
}
