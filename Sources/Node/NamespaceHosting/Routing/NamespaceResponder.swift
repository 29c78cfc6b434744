import API
import Admission
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime

/// Responds to the requests for a namespace that reach no replica. With authentication, only known users are
/// relayed, redirected or told that a namespace is missing.
struct NamespaceResponder {
    private let root: RootReplica
    private let frontend: RelayFrontend

    init(root: RootReplica) {
        self.root = root
        frontend = RelayFrontend(services: root.services)
    }

    private var services: RequestServices { root.services }

    func redirect(_ request: Request, to replicas: [String], on handle: RequestHandle) {
        admit(request, .denialsOnly, on: handle) { _ in
            let response = services.responder.api.redirect(
                request, to: replicas, context: root.core.responseContext())
            send(response, to: request, on: handle)
        }
    }

    func reject(_ request: Request, _ problem: Problem, on handle: RequestHandle) {
        // A node that is stopping or out of service must not authenticate, and says so to every client.
        guard problem.code == .shuttingDown || problem.code == .outOfService else {
            return admit(request, .denialsOnly, on: handle) { _ in send(problem, to: request, on: handle) }
        }
        var problem = problem
        problem.closesConnection = true
        if admits(request, on: handle) { send(problem, to: request, on: handle) }
    }

    /// Returns whether the request's connection and host are acceptable, and rejects it if not.
    private func admits(_ request: Request, on handle: RequestHandle) -> Bool {
        if let rejection = root.gate.rejection(
            of: request, from: services.transport.connectionInfo(of: handle))
        {
            send(rejection, to: request, on: handle)
        } else if let problem = services.responder.api.hostProblem(of: request) {
            send(problem, to: request, on: handle)
        } else {
            return true
        }
        return false
    }

    /// Calls `proceed` with the request to forward if the client may have this node relay it.
    func admitForRelay(
        _ request: Request, on handle: RequestHandle, then proceed: @escaping (Request) -> Void
    ) {
        // A CORS preflight request has no credentials.
        if request.method == .options { return admits(request, on: handle) ? proceed(request) : () }
        // A replica of an earlier release would serve every request whose limit is left to it.
        admit(request, .relaying(defersRenewals: root.level >= .outageGrace), on: handle, then: proceed)
    }

    /// Calls `proceed` if the root replica admits the request, and rejects it otherwise.
    func admit(
        _ request: Request, _ metering: Metering, on handle: RequestHandle,
        then proceed: @escaping (Request) -> Void
    ) {
        guard admits(request, on: handle) else { return }
        let ticket: Ticket = begin(request, on: handle)
        if services.transport.origin(of: handle) == nil { ticket.metering = metering }
        services.admission.admit(
            UnroutedCall(
                request: request, handle: handle, ticket: ticket, api: services.responder.api,
                proceed: proceed), from: frontend)
    }

    func send(_ problem: Problem, to request: Request, on handle: RequestHandle) {
        let api = services.responder.api
        send(
            api.problem(problem, traits: api.traits(of: request), context: root.core.responseContext()),
            to: request, on: handle)
    }

    func send(_ response: Response, to request: Request, on handle: RequestHandle) {
        begin(request, on: handle)
        services.responder.send(handle, response)
    }

    @discardableResult private func begin(_ request: Request, on handle: RequestHandle) -> Ticket {
        let ticket: InFlightRequest = InFlightRequest(
            audited: AuditedRequest(request), connectionInfo: services.transport.connectionInfo(of: handle),
            startedAt: root.now)
        ticket.metering = .unmetered
        services.inFlight.begin(ticket, on: handle)
        return ticket
    }
}
