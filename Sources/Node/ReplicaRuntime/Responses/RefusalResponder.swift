package import API
package import Admission
package import NodeServices
import NodeSettings
import Store

/// Responds to the native requests that admission refuses, with the hints that only the node can give.
package struct RefusalResponder {
    let core: ReplicaCore
    let responder: Responder
    let permissions: PermissionChecker
    let quorum: QuorumMonitor
    let doctor: Doctor

    var environment: NodeEnvironment { core.environment }

    package func send(
        _ refusal: Refusal, of ticket: Ticket, _ traits: RequestTraits, on handle: RequestHandle
    ) {
        var problem: Problem = HTTPAPI.problem(refusal, of: ticket)
        if case .denied(.denied) = refusal { problem.detail += scope(ofDenied: ticket) }
        if case .notCaughtUp = refusal, let cause = quorum.detail(for: problem.code) {
            problem.detail = "\(cause); \(problem.detail)"
        }
        if case .unconfirmedDenial = refusal, core.isRemoved { problem.detail = core.policy.removalDetail }
        var traits: RequestTraits = traits
        switch refusal {
        // An event stream would report these with status 200, and its client would not fail over.
        case .shuttingDown, .outOfService: traits = RequestTraits()
        case .limited, .overloaded: break
        default: doctor.recordRejection(problem.code, at: environment.now)
        }
        responder.send(
            handle, responder.api.problem(problem, traits: traits, context: core.responseContext()))
    }

    /// The user may well have the missing permission in another namespace, or with another token.
    private func scope(ofDenied ticket: Ticket) -> String {
        var scope: String = ""
        if let name = environment.configuration.namespace {
            scope += " in the namespace '\(Namespace.split(name).namespace)'"
        }
        if let principal = ticket.caller?.principal, principal.token != nil,
            permissions.authorizer(Principal(user: principal.user)).rejection(of: ticket.heldPermissions)
                == nil
        {
            scope += " with this token, which has fewer permissions than its user"
        }
        return scope
    }
}
