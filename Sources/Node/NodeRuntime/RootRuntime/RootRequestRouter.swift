import API
import NodeServices
import ReplicaRuntime

/// Passes the requests that only the root replica receives to their handlers.
final class RootRequestRouter: RequestDelegate {
    private let responder: Responder
    private let issuer: CredentialIssuer
    private let joinEndpoint: JoinEndpoint
    private let auditEndpoint: AuditEndpoint
    private let largeBodies: LargeBodyScreen
    private let messageSender: MessageSender
    private let events: EventHandler
    private let faultEndpoint: FaultEndpoint
    private let queries: NodeQueryHandler

    /// The handlers of the requests about credentials.
    struct Auth {
        let issuer: CredentialIssuer
        let joinEndpoint: JoinEndpoint
        let auditEndpoint: AuditEndpoint
        let largeBodies: LargeBodyScreen
    }

    init(
        responder: Responder, messageSender: MessageSender, events: EventHandler,
        faultEndpoint: FaultEndpoint, queries: NodeQueryHandler, auth: Auth
    ) {
        self.responder = responder
        issuer = auth.issuer
        joinEndpoint = auth.joinEndpoint
        auditEndpoint = auth.auditEndpoint
        largeBodies = auth.largeBodies
        self.messageSender = messageSender
        self.events = events
        self.faultEndpoint = faultEndpoint
        self.queries = queries
    }

    func dispatch(_ plan: Plan, on handle: RequestHandle) {
        switch plan {
        case .message(let plan): messageSender.send(plan, on: handle, isCurrent: false)
        case .messages(let plans, let traits): messageSender.send(plans, traits, on: handle, isCurrent: false)
        case .events(let plan): events.serve(plan, on: handle)
        case .audit(let plan): auditEndpoint.serve(plan, on: handle)
        case .broadcast(let plan): messageSender.broadcast(plan, on: handle)
        case .fault(let plan): faultEndpoint.serve(plan, on: handle)
        case .secret(let plan): issuer.issue(plan, on: handle)
        case .join(let plan): joinEndpoint.serve(plan, on: handle)
        case .restore(let plan): queries.restore(plan, handle)
        default: fatalError("the replica serves its other requests itself")
        }
    }

    func attempt(_ plan: LocalPlan, on handle: RequestHandle) -> Bool { queries.attempt(plan, on: handle) }

    func requestClosed(_ handle: RequestHandle) { queries.requestClosed(handle) }

    func resume(_ request: PendingRequest, failure: ProblemCode?) {
        switch request {
        case .message(let handle, let plan):
            if let failure { return responder.reject(handle, failure, plan.traits) }
            messageSender.send(plan, on: handle, isCurrent: true)
        case .messages(let handle, let plans, let traits):
            if let failure { return responder.reject(handle, failure, traits) }
            messageSender.send(plans, traits, on: handle, isCurrent: true)
        case .largeBody(let connection):
            largeBodies.rejectIfUnauthenticated(on: connection, hasCaughtUp: failure == nil)
        default: fatalError("the replica serves its other requests itself")
        }
    }
}
