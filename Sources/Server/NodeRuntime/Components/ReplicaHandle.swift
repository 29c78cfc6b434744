import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// What a port needs to serve a replica.
final class ReplicaHandle: EnvironmentAccess {
    let environment: NodeEnvironment
    let core: ReplicaCore
    let admission: AdmissionControl
    let auditor: AuditRecorder
    let submitter: CommandSubmitter
    let buffers: ResponseBuffers
    let quorum: QuorumMonitor
    let staleness: StalenessPolicy
    let heartbeats: HeartbeatHandler
    private let operations: OperationsComponents

    init(_ components: ReplicaComponents) {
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

    var isOutOfSpace: Bool { operations.resources.shortage != nil }

    /// Returns the metrics in Prometheus' text format.
    func exposition() -> [UInt8] {
        operations.exporter.exposition(of: operations.statusReporter.status(), openMetrics: false)
    }
}
