package import API
package import Admission

/// What a port needs to serve a replica.
package final class ReplicaHandle: EnvironmentAccess {
    package let environment: NodeEnvironment
    package let core: ReplicaCore
    package let admission: AdmissionControl
    package let auditor: AuditRecorder
    package let submitter: CommandSubmitter
    package let buffers: ResponseBuffers
    package let quorum: QuorumMonitor
    package let staleness: StalenessPolicy
    package let heartbeats: HeartbeatHandler
    private let operations: OperationsComponents

    package init(_ components: ReplicaComponents) {
        environment = components.services.environment
        core = components.services.core
        admission = components.services.admission
        auditor = components.services.auditor
        submitter = components.services.submitter
        buffers = components.services.buffers
        quorum = components.services.quorum
        staleness = components.hostedReplica.staleness
        heartbeats = components.hostedReplica.heartbeats
        operations = components.operations
    }

    package var status: NodeStatus { operations.statusReporter.status() }
    package var isOutOfSpace: Bool { operations.resources.shortage != nil }

    /// Returns the metrics in Prometheus' text format.
    package func exposition() -> [UInt8] {
        operations.exporter.exposition(of: status, openMetrics: false)
    }
}
