import API
import Admission
import NodeServices
import Platform
import Primitives
import Store

/// Runs bulk key imports in small steps. Each step either parses part of the body or proposes one command.
final class ImportHandler: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let submitter: CommandSubmitter

    init(services: RequestServices) {
        environment = services.environment
        core = services.core
        inFlight = services.inFlight
        responder = services.responder
        submitter = services.submitter
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in core.pending.hasPausedImports ? .zero : .never }
        scheduler.on(.admission) { [self] in if core.pending.hasPausedImports { resumePaused() } }
    }

    func begin(_ plan: ImportPlan, on handle: RequestHandle) {
        guard responder.mayServeLocally(plan.routing, plan.target, plan.traits, on: handle) else { return }
        advance(
            PendingRequest.ImportState(
                handle: handle, plan: plan, deadline: now + plan.timeout,
                requestID: nextID(on: handle)))
    }

    private func nextID(on handle: RequestHandle) -> RequestID {
        core.nextRequestID().sent(by: inFlight.caller(on: handle))
    }

    /// Advances each paused import by one step.
    private func resumePaused() {
        for importing in core.pending.takePausedImports() { advance(importing) }
    }

    /// Advances an import by one step, given the outcome of its last command if it had one.
    func advance(_ importing: PendingRequest.ImportState, after outcome: BatchOutcome? = nil) {
        let start = Clock.now()
        if let outcome { importing.plan.record(outcome) }
        let step = importing.plan.next()
        // Extend the deadline by the time spent parsing, because the client's timeout covers only committing.
        importing.deadline = importing.deadline + (Clock.now() - start)
        let handle = importing.handle
        switch step {
        case .pause: core.pending.pause(importing)
        case .commit(let batch, let idempotencyKey):
            submitter.submit(
                batch.operation, token: core.pending.insert(.importing(importing)), id: nextID(on: handle),
                deadline: importing.deadline, idempotencyKey: idempotencyKey, on: handle)
        case .finish:
            if let code = importing.plan.failure {
                return responder.reject(handle, code, importing.plan.traits, requestID: importing.requestID)
            }
            inFlight[handle]?.audited.details.conditionFailed = importing.plan.hasFailedLines
            var context = core.responseContext()
            context.requestID = importing.requestID
            responder.send(handle, responder.api.render(import: importing.plan, context: context))
        }
    }
}
