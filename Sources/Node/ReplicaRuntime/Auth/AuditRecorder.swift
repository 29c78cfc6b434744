package import API
package import Admission
import HTTP
import NodeServices
import NodeSettings
import Primitives
package import Store

/// Writes an audit record for every request that changes something or is rejected.
package final class AuditRecorder: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let inFlight: InFlightRequests
    private let auditTrail: any AuditSink
    private let gate: ConnectionGate

    init(
        environment: NodeEnvironment, inFlight: InFlightRequests, auditTrail: any AuditSink,
        gate: ConnectionGate
    ) {
        self.environment = environment
        self.inFlight = inFlight
        self.auditTrail = auditTrail
        self.gate = gate
    }

    func recordResponse(to request: InFlightRequest, _ response: borrowing Response) {
        let problem = response.problem
        var record = makeRecord(of: request)
        // Prefer the problem's status. A browser gets a rejection inside an event stream, whose HTTP status
        // does not show the error.
        record.status = problem?.status ?? response.status
        record.problem = problem
        if record.requestID == nil, request.audited.isMutating, problem != .overloaded {
            record.requestID = response.fieldText("Parley-Request-Id").flatMap { RequestID($0) }
        }
        auditTrail.record(record)
    }

    /// Records that the client disconnected during a write. The write may still be applied.
    func recordDisconnect(of handle: RequestHandle) {
        guard let request = inFlight[handle] else { return }
        request.conclude(isDenied: false, count: {}, audit: { auditTrail.record(makeRecord(of: request)) })
    }

    /// Records that a streaming response was terminated because its client lost a permission.
    func recordRevocation(of handle: RequestHandle, _ problem: ProblemCode) {
        guard let request = inFlight.last(on: handle), request.isConcluded else { return }
        var record = makeRecord(of: request)
        (record.status, record.problem) = (problem.status, problem)
        auditTrail.record(record)
    }

    /// Records a request of another API.
    package func record(
        _ request: AuditedRequest, from client: ClientInfo, by principal: Principal?, status: Int?,
        problem: ProblemCode?
    ) {
        var record = makeRecord(of: request, from: client)
        record.principal = principal
        record.status = status
        record.problem = problem
        auditTrail.record(record)
    }

    private func makeRecord(of request: InFlightRequest) -> AuditRecord {
        var audited: AuditedRequest = request.audited
        if request.auditDetails.isUnchanged { audited.details.isUnchanged = true }
        var record = makeRecord(of: audited, from: request.client)
        (record.principal, record.requestID) = (request.principal, request.id)
        if let namespace = request.namespace { record.namespace = namespace }
        return record
    }

    private func makeRecord(of request: AuditedRequest, from client: ClientInfo) -> AuditRecord {
        var record = AuditRecord(request)
        record.time = wall
        record.address = client.address
        record.certificate = client.certificateName
        record.namespace = configuration.namespace
        return record
    }

    /// Records the requests that were rejected before their bodies were read.
    package func recordEarlyRejections() {
        for rejection in gate.takeRejections() {
            var record = makeRecord(of: rejection.request, from: ClientInfo(rejection.connectionInfo))
            (record.status, record.problem) = (rejection.problem.status, rejection.problem)
            auditTrail.record(record)
        }
    }

}
