import API
import Admission
import NodeServices
import Platform
import Primitives
import Store

/// Runs bulk key imports in small steps. Each step either parses part of the body or proposes one command.
final class ImportHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let submitter: CommandSubmitter
    private let scheduler: CallScheduler

    init(core: ReplicaCore, responder: Responder, submitter: CommandSubmitter, admission: AdmissionControl) {
        environment = core.environment
        self.core = core
        inFlight = responder.inFlight
        self.responder = responder
        self.submitter = submitter
        scheduler = admission.scheduler
    }

    func begin(_ plan: ImportPlan, on handle: RequestHandle) {
        guard let ticket = inFlight[handle],
            responder.mayServeLocally(plan.routing, plan.target, plan.traits, on: handle)
        else { return }
        let (id, stamp): (RequestID, WriteStamp?) = inFlight.assignID(core.nextRequestID(), on: handle)
        let importing: PendingRequest.ImportState = PendingRequest.ImportState(
            handle: handle, ticket: ticket, plan: plan, deadline: now + plan.timeout, requestID: id)
        importing.stamp = stamp
        perform(importing)
    }

    private func nextID(on handle: RequestHandle) -> RequestID {
        core.nextRequestID().sent(by: inFlight.caller(on: handle))
    }

    /// Queues an import's next step, given the outcome of its last command if it had one.
    func advance(_ importing: PendingRequest.ImportState, after outcome: BatchOutcome? = nil) {
        // Once part of the import is applied, it must not start again in another group.
        if case .outcome? = outcome { inFlight[importing.handle]?.routable = nil }
        let token: UInt64 = core.pending.insert(.importing(importing))
        scheduler.proceed(importing.ticket, .bulk, isWrite: true) { [self, queuedAt = now] in
            guard core.pending.remove(token) != nil else { return }
            importing.deadline = importing.deadline + (now - queuedAt)
            if case .outcome(let result)? = outcome, result.isDuplicate, importing.mayBeDuplicate {
                // Another replica has begun this import, and may have stored any part of it.
                importing.plan.record(.failed(.outcomeUnknown))
            } else if let outcome {
                importing.plan.record(outcome)
                if case .outcome(let result) = outcome, let revision = Self.revision(of: result) {
                    inFlight[importing.handle]?.audited.details.revision = revision.rawValue
                }
            }
            perform(importing)
        }
    }

    private static func revision(of outcome: Outcome) -> Revision? {
        switch outcome {
        case .batch(_, let revision): revision
        case .put(let put): put.revision
        default: outcome.output(KeyOperationResults.self)?.entries.first?.row.modRevision
        }
    }

    private func perform(_ importing: PendingRequest.ImportState) {
        let start = Clock.now()
        let step = importing.plan.next()
        // Extend the deadline by the time spent parsing, because the client's timeout covers only committing.
        importing.deadline = importing.deadline + (Clock.now() - start)
        let handle = importing.handle
        switch step {
        case .pause: advance(importing)
        case .commit(let batch, let idempotencyKey):
            if case .batch(let puts, _) = batch.operation { importing.ticket.readKey = puts.first?.key }
            let id: RequestID =
                exchange(&importing.hasSubmitted, with: true) ? nextID(on: handle) : importing.requestID
            importing.mayBeDuplicate = importing.stamp != nil && idempotencyKey == nil
            submitter.submit(
                batch.operation, token: core.pending.insert(.importing(importing)), id: id,
                deadline: importing.deadline, idempotencyKey: idempotencyKey, stamp: importing.stamp.take(),
                on: handle)
        case .finish:
            if let code = importing.plan.failure {
                return responder.reject(handle, code, importing.plan.traits, requestID: importing.requestID)
            }
            inFlight[handle]?.audited.details.conditionFailed = importing.plan.hasFailedLines
            inFlight[handle]?.audited.details.changedKeys = importing.plan.changedKeys
            var context = core.responseContext()
            context.requestID = importing.requestID
            responder.send(handle, responder.api.render(import: importing.plan, context: context))
        }
    }
}
