// Drives imports: one command or one bounded step of parsing at a time.
import API
import HTTPServer
import Platform
import Primitives
import Store

extension NodeLoop {
    func importLines(_ plan: ImportPlan, on connection: ConnectionID) {
        guard routes(plan.routing, plan.target, plan.traits, on: connection) else { return }
        advance(
            PendingRequest.Importing(
                connection: connection, plan: plan, deadline: now + plan.timeout,
                requestID: nextID(on: connection)))
    }

    private func nextID(on connection: ConnectionID) -> RequestID {
        requestIDs.next(at: wall).sent(by: callers.known(on: connection))
    }

    /// Gives each paused import another step.
    func resumePausedImports() {
        for importing in requests.takePausedImports() { advance(importing) }
    }

    /// Takes an import one step further, after the outcome of its last command if it had one.
    func advance(_ importing: PendingRequest.Importing, after outcome: BatchOutcome? = nil) {
        let start = Clock.now()
        if let outcome { importing.plan.record(outcome) }
        let step = importing.plan.next()
        // The client's timeout is for committing, not for parsing.
        importing.deadline = importing.deadline + (Clock.now() - start)
        let connection = importing.connection
        switch step {
        case .pause: requests.pause(importing)
        case .commit(let batch, let once):
            submit(
                batch.operation, token: requests.insert(.importing(importing)), id: nextID(on: connection),
                deadline: importing.deadline, once: once, on: connection)
        case .finish:
            if let code = importing.plan.failure {
                return refuse(connection, code, importing.plan.traits, requestID: importing.requestID)
            }
            var context = context()
            context.requestID = importing.requestID
            answer(connection, api.render(import: importing.plan, context: context))
        }
    }
}
