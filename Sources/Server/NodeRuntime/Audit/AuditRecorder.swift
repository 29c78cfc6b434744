import API
import HTTP
import HTTPServer
import Primitives
import Store
import TLS

/// Writes an audit record for every request that changes something or is rejected.
final class AuditRecorder: LoopComponent {
    let environment: NodeEnvironment
    private let inFlight: RequestsUnderWay
    private let streams: Streams
    private let auditTrail: AuditTrail
    private let gate: Gate
    private let auditFile: AuditFile?

    init(
        environment: NodeEnvironment, inFlight: RequestsUnderWay, streams: Streams, auditTrail: AuditTrail,
        gate: Gate, auditFile: AuditFile?
    ) {
        self.environment = environment
        self.inFlight = inFlight
        self.streams = streams
        self.auditTrail = auditTrail
        self.gate = gate
        self.auditFile = auditFile
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.admission) { [self] in if gate.hasRefused { recordEarlyRejections() } }
        scheduler.on(.idle) { [self] in flush() }
        scheduler.onRequestClosed { [self] in recordDisconnect(of: $0) }
    }

    func recordResponse(to request: RequestUnderWay, _ response: borrowing Response) {
        let problem = response.problem
        guard request.asked.isChange || problem?.isRefusal == true else { return }
        var record = makeRecord(of: request)
        // Browsers get a rejection inside an event stream, whose HTTP status does not show it.
        record.status = problem?.status ?? response.status
        record.problem = problem
        if record.requestID == nil, request.asked.isChange {
            record.requestID = response.fieldText("Parley-Request-Id").flatMap { RequestID($0) }
        }
        append(record)
    }

    /// Records that the client disconnected. Its write may still be applied.
    private func recordDisconnect(of handle: RequestHandle) {
        guard let request = inFlight.end(handle), request.asked.isChange else { return }
        append(makeRecord(of: request))
    }

    /// Records that a streaming response was terminated because its client lost a permission.
    func recordRevocation(of handle: RequestHandle, _ problem: ProblemCode) {
        guard let request = inFlight.last(on: handle), request.hasEnded else { return }
        var record = makeRecord(of: request)
        (record.status, record.problem) = (problem.status, problem)
        append(record)
    }

    private func makeRecord(of request: RequestUnderWay) -> AuditRecord {
        var record = makeRecord(of: request.asked, from: request.visitor)
        (record.who, record.requestID) = (request.who, request.id)
        return record
    }

    private func makeRecord(of request: AuditedRequest, from visitor: Visitor) -> AuditRecord {
        var record = AuditRecord(request)
        (record.time, record.address) = (wall, visitor.address)
        record.certificate = visitor.certificate?.name
        return record
    }

    private func append(_ record: AuditRecord) {
        auditTrail.note(record)
        streams.stir(.audit)
    }

    /// Records the requests that were rejected before their bodies were read.
    private func recordEarlyRejections() {
        for rejection in gate.takeRefusals() {
            var record = makeRecord(of: rejection.request, from: rejection.visitor)
            (record.status, record.problem) = (rejection.problem.status, rejection.problem)
            append(record)
        }
    }

    /// Queues this turn's records for the audit file.
    private func flush() {
        let count = auditTrail.placed
        auditTrail.endFloods(at: wall)
        if auditTrail.placed > count { streams.stir(.audit) }
        guard let records = auditTrail.unwritten, !records.isEmpty else { return }
        auditFile?.post(records)
        auditTrail.wasWritten()
    }
}
