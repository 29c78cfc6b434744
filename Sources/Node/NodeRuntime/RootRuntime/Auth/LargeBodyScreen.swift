import API
import Admission
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Replication
import Store
import Transport

/// Rejects large bodies from clients without valid credentials before they are buffered.
final class LargeBodyScreen: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let doctor: Doctor
    private let http: HTTPTransport
    private let responder: Responder
    private let permissions: PermissionChecker

    init(
        core: ReplicaCore, doctor: Doctor, responder: Responder, permissions: PermissionChecker,
        http: HTTPTransport
    ) {
        environment = core.environment
        self.core = core
        self.doctor = doctor
        self.http = http
        self.responder = responder
        self.permissions = permissions
    }

    /// Checks the credentials of requests with large bodies before the rest is buffered.
    func screen() {
        for connection in http.takeLargeBodies() where unauthenticatedHead(on: connection) != nil {
            // Catch up with the leader before rejecting, because the token may have just been created through
            // another node.
            core.requestReadIndex(
                token: core.pending.insert(.largeBody(connection)), deadline: now + .seconds(5))
        }
    }

    /// Rejects the request that is still arriving, if its credentials are still invalid.
    func rejectIfUnauthenticated(on connection: ConnectionID, hasCaughtUp: Bool) {
        guard permissions.knowsAuthState, let head = unauthenticatedHead(on: connection) else { return }
        let route = responder.api.planAndRoute(for: head, defersBody: false).route
        let audited = route.map { AuditedRequest.of(head, .deferred($0), on: $0) } ?? AuditedRequest(head)
        let request = InFlightRequest(
            audited: audited, connectionInfo: http.connectionInfo(on: connection), startedAt: now)
        var problem: Problem = Problem(
            .unauthenticated, "the request has no valid token or client certificate")
        if !hasCaughtUp, case .token(let id, _) = responder.api.credentials(inHeadOf: head),
            id != TokenFormat.recoveryID
        {
            problem = HTTPAPI.problem(
                request.refusalWithoutQuorum(.unauthenticated(.unknownToken)), of: request)
        }
        let response = responder.api.problem(
            problem, traits: responder.api.traits(of: head), context: core.responseContext())
        doctor.recordRejection(problem.code, at: now)
        responder.recordResponse(to: request, response)
        http.rejectArriving(on: connection, response)
    }

    private func unauthenticatedHead(on connection: ConnectionID) -> Request? {
        guard core.keyspace.access.isEnabled, core.outOfService == nil,
            let head = http.arrivingHead(on: connection), !head.hasPathPrefix("/peer/")
        else { return nil }
        // Password credentials are not checked here. They are verified once the whole request has arrived.
        let credentials: Credentials = responder.api.credentials(inHeadOf: head)
        if case .password = credentials { return nil }
        return permissions.principal(with: credentials, from: http.connectionInfo(on: connection)) == nil
            ? head : nil
    }
}
