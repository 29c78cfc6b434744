// Who asked this node for what: written down when a request is answered, for all that change something and
// all that are refused.
import API
import HTTP
import HTTPServer
import Primitives
import Store
import TLS

extension NodeLoop {
    /// A request is answered, or its answer begins.
    func noteEnd(on connection: ConnectionID, _ response: borrowing Response) {
        guard let request = underWay.end(connection) else { return }
        let problem = response.problem
        metrics.answered(request, response.status, at: now)
        guard request.asked.isChange || problem?.isRefusal == true else { return }
        var record = record(of: request)
        // Browsers are refused in a stream, whose status says nothing.
        record.status = problem?.status ?? response.status
        record.problem = problem
        if record.requestID == nil, request.asked.isChange {
            record.requestID = response.fieldText("Parley-Request-Id").flatMap { RequestID($0) }
        }
        write(record)
    }

    /// The client is gone. What it asked for may be done all the same.
    func noteLoss(of connection: ConnectionID) {
        guard let request = underWay.end(connection), request.asked.isChange else { return }
        write(record(of: request))
    }

    /// An answer that has begun is ended, since its client has lost a right.
    func noteCut(of connection: ConnectionID, _ problem: ProblemCode) {
        guard let request = underWay.last(on: connection), request.hasEnded else { return }
        var record = record(of: request)
        (record.status, record.problem) = (problem.status, problem)
        write(record)
    }

    private func record(of request: RequestUnderWay) -> AuditRecord {
        var record = record(of: request.asked, from: request.visitor)
        (record.who, record.requestID) = (request.who, request.id)
        return record
    }

    private func record(of request: AuditedRequest, from visitor: Visitor) -> AuditRecord {
        var record = AuditRecord(request)
        (record.time, record.address) = (wall, visitor.address)
        record.certificate = visitor.certificate?.name
        return record
    }

    private func write(_ record: AuditRecord) {
        audit.note(record)
        streams.stir(.audit)
    }

    /// Requests that were refused before their bodies were read.
    func noteEarlyRefusals() {
        for refusal in gate.takeRefusals() {
            var record = record(of: refusal.request, from: refusal.visitor)
            (record.status, record.problem) = (refusal.problem.status, refusal.problem)
            write(record)
        }
    }

    /// Gives the file what this turn has brought.
    func writeAudit() {
        let placed = audit.placed
        audit.endFloods(at: wall)
        if audit.placed > placed { streams.stir(.audit) }
        guard let records = audit.unwritten, !records.isEmpty else { return }
        auditFile?.post(records)
        audit.wasWritten()
    }

    func show(_ plan: AuditPlan, on connection: ConnectionID) {
        let start = audit.place(after: plan.query.after)
        switch plan.form {
        case .list(let most):
            let isWhole =
                start.isKnown && (plan.query.after == nil || start.place >= audit.dropped(plan.query))
            let found =
                plan.query.after == nil
                ? audit.newest(plan.query, most: most)
                : audit.records(plan.query, after: start.place, most: most).records
            answer(
                connection, api.render(audit: found, of: plan, isWhole: isWhole, context: context()))
        case .follow(let format, let most, let wait):
            begin(
                LogSource(audit, plan.query, after: start, format, api),
                api.auditStream(format, of: plan, context: context()), most: most, wait: wait, plan.traits,
                on: connection)
        }
    }
}
