import API
import HTTP
import HTTPServer
import NodeCore
import Replication
import Store

/// Responds to the requests for a namespace that reach no replica. With authentication, only known users are
/// relayed, redirected or told that a namespace is missing.
struct NamespaceResponder {
    let root: RootReplica

    private var services: RequestServices { root.services }

    func redirect(_ request: Request, to replicas: [String], on handle: RequestHandle) {
        authenticate(request, on: handle) { _ in
            let response = services.responder.nativeAPI.redirect(
                request, to: replicas, context: root.core.responseContext())
            send(response, to: request, on: handle)
        }
    }

    func reject(_ request: Request, _ problem: Problem, on handle: RequestHandle) {
        // A node that is stopping or out of service must not authenticate, and says so to every client.
        guard problem.code == .shuttingDown || problem.code == .outOfService else {
            return authenticate(request, on: handle) { _ in send(problem, to: request, on: handle) }
        }
        var problem = problem
        problem.closesConnection = true
        if admits(request, on: handle) { send(problem, to: request, on: handle) }
    }

    /// Returns whether the request's connection and host are acceptable, and rejects it if not.
    private func admits(_ request: Request, on handle: RequestHandle) -> Bool {
        if let rejection = root.process.gate.rejection(
            of: request, from: services.transport.connectionInfo(of: handle))
        {
            send(rejection, to: request, on: handle)
        } else if let problem = services.responder.nativeAPI.hostProblem(of: request) {
            send(problem, to: request, on: handle)
        } else {
            return true
        }
        return false
    }

    /// Calls `proceed` if the client may have this node relay the request, and rejects it otherwise.
    func admitForRelay(_ request: Request, on handle: RequestHandle, then proceed: @escaping () -> Void) {
        // A CORS preflight request has no credentials.
        if request.method == .options { return admits(request, on: handle) ? proceed() : () }
        authenticate(request, on: handle) { if isWithinLimits(request, of: $0, on: handle) { proceed() } }
    }

    /// Counts a request that reaches its replicas through the relay, and rejects it if it exceeds a rate
    /// limit.
    func isWithinLimits(_ request: Request, of user: String?, on handle: RequestHandle) -> Bool {
        // The audit log records a rejection only for a request in flight.
        begin(request, on: handle)
        if let user { services.inFlight.record(Principal(user: user), on: handle) }
        defer { _ = services.inFlight.end(handle) }
        return services.rateLimits.admitRelayed(request, by: user, handle)
    }

    /// Calls `proceed` with the user if the client is a known one or need not be, and rejects the request
    /// otherwise.
    func authenticate(_ request: Request, on handle: RequestHandle, then proceed: @escaping (String?) -> Void)
    {
        guard admits(request, on: handle) else { return }
        let connection = services.transport.connectionInfo(of: handle)
        var caller: String?
        func finish(_ problem: Problem?) {
            guard services.transport.isWaiting(handle) else { return }
            if let problem { send(problem, to: request, on: handle) } else { proceed(caller) }
        }
        func isAuthenticated() -> Bool {
            guard root.core.node.replica.keyspace.access.isEnabled else { return true }
            guard let principal = root.authenticator.principal(inHeadOf: request, from: connection) else {
                return false
            }
            caller = principal.user
            return services.permissions.authorizer(principal).rejection(of: []) == nil
        }
        if isAuthenticated() { return finish(nil) }
        // The credentials may have just been created through another node.
        root.catchUp { _ in
            if isAuthenticated() { return finish(nil) }
            guard
                case .password(let user, let password) = services.responder.api.credentials(inHeadOf: request)
            else {
                return finish(
                    Problem(.unauthenticated, "the request has no valid token or client certificate"))
            }
            caller = user
            root.authenticator.verify(password, of: user, from: connection.address, then: finish)
        }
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

    private func begin(_ request: Request, on handle: RequestHandle) {
        let connection = services.transport.connectionInfo(of: handle)
        services.inFlight.begin(
            InFlightRequest(
                audited: AuditedRequest(request), connectionInfo: connection, startedAt: root.now), on: handle
        )
    }
}
