import API
import Clocks
import HTTP
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication
import Store
import TLS
import WatchProtocol
import Wire

/// Routes each request, takes it through admission, authentication and rate limits, and passes it to its
/// handler.
final class RequestRouter: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let callers: Callers
    private let gate: ConnectionAdmission
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let rateLimits: RateLimitEnforcer
    private let reads: ReadHandler
    private let imports: ImportHandler
    private let writes: WriteHandler
    private let leadership: LeadershipHandler
    private let transitions: TransitionRecorder
    private let authenticator: Authenticator
    private let issuer: CredentialIssuer
    private let auditEndpoint: AuditEndpoint
    private let messageSender: MessageSender
    private let events: EventHandler
    private let serviceState: OutOfServiceHandler
    private let faultEndpoint: FaultEndpoint
    private let peerRouter: PeerRouter
    private let queries: NodeQueryHandler

    init(
        environment: NodeEnvironment, core: ReplicaCore, transport: any ClientTransport,
        inFlight: InFlightRequests, callers: Callers, gate: ConnectionAdmission, tracer: RequestTracer,
        clocks: ClockService,
        responder: Responder, permissions: PermissionChecker, rateLimits: RateLimitEnforcer,
        reads: ReadHandler, imports: ImportHandler, writes: WriteHandler, leadership: LeadershipHandler,
        transitions: TransitionRecorder, authenticator: Authenticator, issuer: CredentialIssuer,
        auditEndpoint: AuditEndpoint, messageSender: MessageSender, events: EventHandler,
        serviceState: OutOfServiceHandler, faultEndpoint: FaultEndpoint, peerRouter: PeerRouter,
        queries: NodeQueryHandler
    ) {
        self.environment = environment
        self.core = core
        self.transport = transport
        self.inFlight = inFlight
        self.callers = callers
        self.gate = gate
        self.tracer = tracer
        self.clocks = clocks
        self.responder = responder
        self.permissions = permissions
        self.rateLimits = rateLimits
        self.reads = reads
        self.imports = imports
        self.writes = writes
        self.leadership = leadership
        self.transitions = transitions
        self.authenticator = authenticator
        self.issuer = issuer
        self.auditEndpoint = auditEndpoint
        self.messageSender = messageSender
        self.events = events
        self.serviceState = serviceState
        self.faultEndpoint = faultEndpoint
        self.peerRouter = peerRouter
        self.queries = queries
    }

    func route(_ request: Request, on handle: RequestHandle) {
        if gate.requiresClientCertificate, environment.isRoot {
            gate.setAuthentication(enabled: core.node.replica.keyspace.access.isEnabled)
        }
        let connectionInfo = transport.connectionInfo(of: handle)
        if let rejection = gate.rejection(of: request, from: connectionInfo) {
            let audited = AuditedRequest(request)
            inFlight.begin(
                InFlightRequest(audited: audited, connectionInfo: connectionInfo, startedAt: now), on: handle)
            return responder.send(handle, rejection)
        }
        if request.hasPathPrefix("/peer/") { return peerRouter.route(request, on: handle) }
        let (hasUsers, isAuthKnown) = (
            core.node.replica.keyspace.access.isBootstrapped, permissions.knowsAuthState
        )
        let (plan, route) = responder.api.planAndRoute(for: request, defersBody: hasUsers || !isAuthKnown)
        let audited = AuditedRequest.of(request, plan, on: route)
        inFlight.begin(
            InFlightRequest(audited: audited, connectionInfo: connectionInfo, startedAt: now), on: handle)
        if let trace = responder.nativeAPI.trace(of: request) {
            tracer.begin(trace, method: request.method, route: route, on: handle)
        }
        if environment.isDraining {
            var rejection = responder.api.problem(.shuttingDown, context: core.responseContext())
            rejection.closes = true
            return responder.send(handle, rejection)
        }
        // Check for being out of service before authenticating, because authentication also relies on the
        // replicated state, which may be wrong.
        if serviceState.rejects(plan, on: handle) { return }

        if hasUsers || connectionInfo.certificate != nil, !core.node.replica.keyspace.access.isEnabled {
            inFlight[handle]?.keepHead(of: request)
        }
        if !isAuthKnown, let route,
            !authenticator.allowsBeforeCatchUp(
                PendingAuthorization(request: request, plan: plan, route: route), on: handle)
        {
            return
        }
        if hasUsers {
            if let route, !authenticator.authorizeCached(request, plan, route, on: handle),
                !authenticator.authorize(
                    PendingAuthorization(request: request, plan: plan, route: route), on: handle)
            {
                return
            }
            guard rateLimits.admit(request, on: route, handle) else { return }
        }
        dispatch(plan, of: request, on: handle)
    }

    /// Executes an authorized request.
    func dispatch(_ plan: Plan, of request: Request, on handle: RequestHandle) {
        if case .deferred(let route) = plan { return parseBody(of: request, route, on: handle) }
        guard acceptsClock(of: request, on: handle) else { return }
        switch plan {
        case .deferred: preconditionFailure("a request reached its handler before its body was parsed")
        case .response(var response):
            responder.api.complete(&response, context: core.responseContext())
            responder.send(handle, response)
        case .write(let plan):
            guard plan.message != nil else { return writes.write(plan, on: handle) }
            writes.write(messageSender.stamped(plan), on: handle)
        case .importLines(let plan): imports.begin(plan, on: handle)
        case .read(let plan): reads.read(plan, on: handle)
        case .local(let plan): queries.serve(plan, on: handle)
        case .transfer(let plan): leadership.transfer(plan, on: handle)
        case .message(let plan): messageSender.send(plan, on: handle, isCurrent: false)
        case .messages(let plans, let traits): messageSender.send(plans, traits, on: handle, isCurrent: false)
        case .messageRecord(let id, let traits):
            messageSender.serveRecord(id, traits, on: handle)
        case .events(let plan): events.serve(plan, on: handle)
        case .transitions(let plan): transitions.stream(plan, on: handle)
        case .audit(let plan): auditEndpoint.serve(plan, on: handle)
        case .broadcast(let plan): messageSender.broadcast(plan, on: handle)
        case .fault(let plan): faultEndpoint.serve(plan, on: handle)
        case .secret(let plan): issuer.issue(plan, on: handle)
        }
    }

    /// Parses the body of an authorized request, and checks the permissions that depend on the body.
    private func parseBody(of request: Request, _ route: RouteIndex, on handle: RequestHandle) {
        let plan = responder.api.plan(for: request)
        inFlight[handle]?.audited = AuditedRequest.of(request, plan, on: route)
        if serviceState.rejects(plan, on: handle) { return }
        if let caller = callers[handle],
            let required = authenticator.requiredPermissions(of: request, plan, route),
            required != caller.requiredPermissions
        {
            let pending = PendingAuthorization(request: request, plan: plan, route: route)
            guard authenticator.authorize(caller.principal, required, pending, on: handle, isFresh: false)
            else {
                return
            }
        }
        dispatch(plan, of: request, on: handle)
    }

    /// Merges a request's hybrid timestamp into this node's clock. If the timestamp is invalid, rejects the
    /// request and returns false.
    private func acceptsClock(of request: Request, on handle: RequestHandle) -> Bool {
        switch responder.nativeAPI.clock(of: request) {
        case .none: return true
        case .malformed(var response):
            responder.api.complete(&response, context: core.responseContext())
            responder.send(handle, response)
            return false
        case .time(let time):
            do throws(ClockError) {
                try clocks.observe(time, on: handle)
                return true
            } catch {
                responder.send(
                    handle, responder.nativeAPI.reject(request, error, context: core.responseContext()))
                return false
            }
        }
    }
}
