import NodeServices
import Primitives
import ReplicaRuntime

/// Passes the audit records of all replicas to the audit streams and the audit file.
final class AuditPublisher: EnvironmentAccess {
    let environment: NodeEnvironment
    private let auditor: AuditRecorder
    private let streams: Streams
    private let gate: ConnectionGate
    private let auditTrail: AuditTrail
    private let auditFile: AuditFile?
    private var publishedPosition: UInt64 = 0

    init(
        environment: NodeEnvironment, auditor: AuditRecorder, streams: Streams, gate: ConnectionGate,
        auditTrail: AuditTrail, auditFile: AuditFile?
    ) {
        self.environment = environment
        self.auditor = auditor
        self.streams = streams
        self.gate = gate
        self.auditTrail = auditTrail
        self.auditFile = auditFile
    }

    func recordRejections() { if gate.hasRejections { auditor.recordEarlyRejections() } }

    func publish() {
        auditTrail.flushBursts(at: wall)
        let position: UInt64 = auditTrail.lastPosition
        guard position != publishedPosition else { return }
        invariant(position > publishedPosition, "positions in the audit trail only increase")
        publishedPosition = position
        streams.wake(.audit)
        guard let records = auditTrail.unwritten, !records.isEmpty else { return }
        auditFile?.post(records)
        auditTrail.markWritten()
    }
}
