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
        base: BaseComponents, network: NetworkComponents, handlers: RequestHandlers,
        operations: OperationsComponents, main: MainLoopServices
    ) {
        let sources = DiagnosticsCollector.Sources(
            process: {
                operations.resources.stats() + Self.processStats(base) + operations.backups.stats
            },
            replica: { operations.serviceState.stats + [operations.consistency.stats] },
            watchers: { handlers.watches.counts },
            rejectedConnections: { base.transport.counters.rejected },
            peerVersion: { network.formatLevels.levels[$0]?.version })
        collector = DiagnosticsCollector(
            core: base.core, sources: sources,
            observers: DiagnosticsCollector.Observers(
                doctor: base.doctor, metrics: base.metrics, trail: base.trail, health: base.health),
            process: DiagnosticsCollector.Process(
                gate: base.gate, datagrams: main.datagrams, faultControl: main.faultControl,
                scheduler: base.shared.scheduler, auditFile: base.shared.auditFile))
        endpoint = DiagnosticsEndpoint(
            core: base.core, gate: base.gate, responder: base.responder, permissions: base.permissions,
            collector: collector, memoryBreakdown: { operations.resources.memoryBreakdown },
            peers: DiagnosticsEndpoint.Peers(
                peerChannel: base.peerChannel, validator: network.validator, faultControl: main.faultControl))
        metrics = ClusterMetricsEndpoint(
            core: base.core, node: base.shared.node, peerChannel: base.peerChannel, responder: base.responder,
            validator: network.validator, history: { operations.sampler.history })
    }

    /// Returns the diagnostic checks for file descriptors, the clock and certificates.
    private static func processStats(_ base: BaseComponents) -> [any DiagnosticCheck] {
        let (use, clock) = (ProcessUsage.now(), base.clocks.wallClock)
        let stats: [any DiagnosticCheck] = [
            DescriptorStats(
                open: use.descriptors, limit: use.descriptorLimit,
                connections: base.transport.openConnections,
                maxConnections: base.transport.maxConnections),
            ClockStats(correction: clock.isWrong ? .microseconds(Int(clock.correction)) : .zero),
        ]
        return stats
            + (base.shared.serverSecrets?.stats(hasPeers: !base.environment.memberList.peers.isEmpty)
                ?? [])
    }
}
