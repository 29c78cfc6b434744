import API
import HTTP
import HTTPServer
import NodeCore
import Replication
import Store

/// Responds to the requests for a namespace that no replica on this node handles. With authentication, only
/// known users are redirected or told that a namespace is missing.
struct NamespaceResponder {
    let root: RootReplica

    private var services: RequestServices { root.services }

    func redirect(_ request: Request, to replicas: [String], on handle: RequestHandle) {
        respond(to: request, on: handle) {
            services.responder.nativeAPI.redirect(request, to: replicas, context: root.core.responseContext())
        }
    }

    func reject(_ request: Request, _ problem: Problem, on handle: RequestHandle) {
        // A node that is stopping or out of service must not authenticate, and says so to every client.
        let isPublic = problem.code == .shuttingDown || problem.code == .outOfService
        respond(to: request, on: handle, isPublic: isPublic) {
            var response = render(problem, for: request)
            response.closes = isPublic
            return response
        }
    }

    private func render(_ problem: Problem, for request: Request) -> Response {
        let api = services.responder.api
        return api.problem(problem, traits: api.traits(of: request), context: root.core.responseContext())
    }

    private func respond(
        to request: Request, on handle: RequestHandle, isPublic: Bool = false,
        _ response: @escaping () -> Response
    ) {
        let connection = services.transport.connectionInfo(of: handle)
        services.inFlight.begin(
            InFlightRequest(
                audited: AuditedRequest(request), connectionInfo: connection, startedAt: root.now),
            on: handle)
        func finish(_ problem: Problem?) {
            guard services.transport.isWaiting(handle) else { return }
            services.responder.send(handle, problem.map { render($0, for: request) } ?? response())
        }
        func isAuthenticated() -> Bool {
            guard root.core.node.replica.keyspace.access.isEnabled else { return true }
            guard let principal = root.authenticator.principal(inHeadOf: request, from: connection) else {
                return false
            }
            return services.permissions.authorizer(principal).rejection(of: []) == nil
        }
        if let rejection = root.process.gate.rejection(of: request, from: connection) {
            return services.responder.send(handle, rejection)
        }
        if let problem = services.responder.nativeAPI.hostProblem(of: request) { return finish(problem) }
        if isPublic || isAuthenticated() { return finish(nil) }
        // The credentials may have just been created through another node.
        root.catchUp { _ in
            if isAuthenticated() { return finish(nil) }
            guard
                case .password(let user, let password) = services.responder.api.credentials(inHeadOf: request)
            else {
                return finish(
                    Problem(.unauthenticated, "the request has no valid token or client certificate"))
            }
            root.authenticator.verify(password, of: user, from: connection.address, then: finish)
        }
    }
}
